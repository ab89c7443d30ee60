/**
 * Connections between compute nodes, as a WebSocket is one: messages arrive in order until it breaks. What one
 * event sends goes together. On a link that is cut it waits, and neither end notices by itself; a process that
 * has ended is found out by whoever sends to it.
 */
import type { PeerChannel } from '../../../compute-node/peers/messages.ts';
import type { Incarnation } from './event-queue.ts';
import { Lane } from './lane.ts';
import type { Links, Watcher } from './links.ts';
import type { SimProcess } from './process.ts';

const MESSAGE_BYTES = 100;
/** What an orderly end waits for the other side. */
const CLOSE_MS = 1_000;
/** Lanes that belong to no life: what arrives for one that is over is answered. */
const NO_LISTENER_CODES = { incarnation: null };

export interface ChannelEnds<ToServer, ToCaller> {
  readonly caller: PeerChannel<ToServer, ToCaller>;
  readonly server: PeerChannel<ToCaller, ToServer>;
  /** Both ends lose it, as far as they can be reached. */
  readonly break: () => void;
}

/** `weight`: how many bytes one seems to have that waits to be taken. */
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
      // Its machine says so, where that can arrive.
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
  /** Until somebody listens. */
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

  /** It has broken, or the other end has closed it. */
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
