/**
 * WebSocket-like connections between compute nodes. Messages arrive in order until the connection breaks, and
 * those of one event travel together. On a cut link they wait, and neither end notices by itself. A sender
 * finds out that its peer has ended when it sends to it.
 */
import type { PeerChannel } from '../../../compute-node/peers/messages.ts';
import type { Incarnation } from './event-queue.ts';
import { Lane } from './lane.ts';
import type { Links, Watcher } from './links.ts';
import type { SimProcess } from './process.ts';

const MESSAGE_BYTES = 100;
/** How long an orderly close waits for the other side. */
const CLOSE_MS = 1_000;
/** Lanes belong to no incarnation, so a message for an ended one still arrives and causes a reset. */
const NO_LISTENER_CODES = { incarnation: null };

export interface ChannelEnds<ToServer, ToCaller> {
  readonly caller: PeerChannel<ToServer, ToCaller>;
  readonly server: PeerChannel<ToCaller, ToServer>;
  /** Breaks the connection at both ends that are still running. */
  readonly break: () => void;
}

/** `weight` is the nominal size in bytes of each message that waits for delivery. */
export function connectPeers<ToServer, ToCaller>(
  links: Links,
  caller: SimProcess,
  server: SimProcess,
  weight: number,
): ChannelEnds<ToServer, ToCaller> {
  const there = new Lane(links, links.between(caller.name, server.name), NO_LISTENER_CODES);
  const back = new Lane(links, links.between(server.name, caller.name), NO_LISTENER_CODES);
  const one = new ChannelEnd<ToServer, ToCaller>(caller, there, weight);
  const other = new ChannelEnd<ToCaller, ToServer>(server, back, weight);
  one.join(other);
  other.join(one);
  const lose = (): void => {
    one.lose();
    other.lose();
  };
  const watcher: Watcher = {
    onLinksChanged() {
      there.flush();
      back.flush();
      if (one.isOver && other.isOver) links.watchers.delete(watcher);
    },
    onStopped() {},
    onEnded() {
      // The ended process's machine sends a reset, which arrives if the link allows it.
      one.reportIfDead();
      other.reportIfDead();
    },
    onReset(first, second) {
      const names = [caller.name, server.name];
      if (names.includes(first) && names.includes(second)) lose();
    },
  };
  links.watchers.add(watcher);
  return { caller: one, server: other, break: lose };
}

class ChannelEnd<Sent, Received> implements PeerChannel<Sent, Received> {
  onClosed: (why: string) => void = () => {};
  readonly #process: SimProcess;
  readonly #incarnation: Incarnation | null;
  readonly #lane: Lane;
  readonly #weight: number;
  #other!: ChannelEnd<Received, Sent>;
  #listener: ((messages: readonly Received[]) => void) | null = null;
  /** Messages that arrived before a listener was set. */
  #early: (readonly Received[])[] = [];
  #outbox: Sent[] = [];
  #waiting = 0;
  #isClosing = false;
  #isClosed = false;

  constructor(process: SimProcess, lane: Lane, weight: number) {
    this.#process = process;
    this.#incarnation = process.incarnation;
    this.#lane = lane;
    this.#weight = weight;
  }

  join(other: ChannelEnd<Received, Sent>): void {
    this.#other = other;
  }

  set onMessages(listener: (messages: readonly Received[]) => void) {
    this.#listener = listener;
    for (const messages of this.#early.splice(0)) listener(messages);
  }

  get waitingBytes(): number {
    return this.#waiting * this.#weight;
  }

  get isOver(): boolean {
    return this.#isClosed || this.#incarnation?.isOver !== false;
  }

  send(message: Sent): void {
    if (this.#isClosed || this.#isClosing) return;
    this.#outbox.push(message);
    if (this.#outbox.length === 1) this.#process.later(0, 'peer-flush', () => this.#flush());
  }

  close(): void {
    if (this.#isClosed || this.#isClosing) return;
    this.#flush();
    this.#isClosing = true;
    this.#lane.send(MESSAGE_BYTES, 'peer-end', () => this.#other.lose());
    this.#process.after(CLOSE_MS, () => this.#end('the connection ended'));
  }

  /** Called when the connection has broken or the other end has closed it. */
  lose(): void {
    if (!this.isOver) this.#process.later(0, 'peer-lost', () => this.#end('the connection broke'));
  }

  reportIfDead(): void {
    if (this.#incarnation?.isOver === true && !this.#other.isOver)
      this.#lane.send(MESSAGE_BYTES, 'peer-reset', () => this.#other.lose());
  }

  #flush(): void {
    const messages = this.#outbox;
    this.#outbox = [];
    if (messages.length === 0 || this.#isClosed) return;
    this.#waiting += messages.length;
    this.#lane.send(messages.length * MESSAGE_BYTES, 'peer', () => {
      this.#waiting -= messages.length;
      this.#other.#arrive(messages);
    });
  }

  #arrive(messages: readonly Received[]): void {
    if (this.isOver) {
      this.#lane.send(MESSAGE_BYTES, 'peer-reset', () => this.#other.lose());
      return;
    }
    this.#process.later(0, 'peer-message', () => {
      if (this.#isClosed) return;
      if (this.#listener === null) this.#early.push(messages);
      else this.#listener(messages);
    });
  }

  #end(why: string): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.onClosed(why);
  }
}
