/**
 * One long-lived stream to a storage node, modelled on src/adapters/grpc/client-stream.ts. It reconnects
 * after every loss, and messages arrive in order or not at all. On a cut link they wait, as in TCP, until the
 * link recovers or keepalive ends the connection.
 *
 * Handlers are called as (onUp (onReply | onDrain)* onDown)*, never from within openStream, send or close.
 */
import type { IncomingRequest, OutgoingReply } from '../../../src/adapters/grpc/server.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import type { ClientStream, StreamHandlers } from '../../../src/messages/transport.ts';
import type { NodeId } from '../../../src/log/lsn.ts';
import type { AppendRequest } from '../../../src/messages/log.ts';
import type { StorageNodeMethods, StreamMethod } from '../../../src/messages/methods.ts';
import type { Host, Tap } from './client.ts';
import { Lane } from './lane.ts';
import type { Link, Links, Watcher } from './links.ts';
import type { SimProcess } from './process.ts';
import type { AppendSource, SimServer } from './server.ts';

const MIN_PAUSE_MS = 50;
const MAX_PAUSE_MS = 1_000;
const CONNECT_TIMEOUT_MS = 3_000;
/** The time until keepalive detects a dead connection (src/adapters/grpc/channel-options.ts). */
const KEEPALIVE_MIN_MS = 3_000;
const KEEPALIVE_MAX_MS = 5_000;
/** How much a connection buffers before `send` signals backpressure. */
const BUFFER_BYTES = 64 * 1024;
const MESSAGE_BYTES = 120;

interface StreamOptions<M extends StreamMethod> {
  readonly method: M;
  readonly handlers: StreamHandlers<M>;
  readonly nodeId: NodeId;
  readonly caller: SimProcess;
  readonly host: () => Host;
  readonly links: Links;
  readonly tap: Tap;
}

type State = 'connecting' | 'up' | 'pausing' | 'closed';

export class SimStream<M extends StreamMethod> implements ClientStream<M> {
  readonly #options: StreamOptions<M>;
  #state: State = 'pausing';
  #connection: Connection | null = null;
  #attempt = 0;
  #pauseMs = MIN_PAUSE_MS;

  constructor(options: StreamOptions<M>) {
    this.#options = options;
    this.#connect();
  }

  get isUp(): boolean {
    return this.#state === 'up';
  }

  send(request: StorageNodeMethods[M]['request']): boolean {
    const { method, nodeId } = this.#options;
    if (this.#state !== 'up' || this.#connection === null)
      throw new TidemarkError('UNAVAILABLE', `the ${method} stream to storage node ${nodeId} is down`);
    return this.#connection.toServer({ method, body: request } as IncomingRequest);
  }

  close(): void {
    this.#state = 'closed';
    this.#attempt += 1;
    this.#connection?.finish();
    this.#connection = null;
  }

  #connect(): void {
    const { caller, links } = this.#options;
    const host = this.#options.host();
    const attempt = ++this.#attempt;
    this.#state = 'connecting';
    const outward = links.between(caller.name, host.process.name);
    const inward = links.between(host.process.name, caller.name);
    const isMine = (): boolean => this.#attempt === attempt && this.#state === 'connecting';
    const refused = (): void => caller.later(0.5, 'refused', () => isMine() && this.#pause());
    caller.after(CONNECT_TIMEOUT_MS, () => isMine() && this.#pause());
    if (outward.cuts > 0) return;
    links.world.after(links.delayMs(outward, 0), null, 'connect', () => {
      const { server, process } = host;
      if (!isMine()) return;
      if (server === null) {
        if (inward.cuts === 0) refused();
        return;
      }
      process.later(0, 'accept', () => {
        if (inward.cuts > 0 || host.server !== server) return;
        caller.later(links.delayMs(inward, 0), 'connected', () => {
          if (isMine()) this.#up(host, server, outward, inward);
        });
      });
    });
  }

  #up(host: Host, server: SimServer, outward: Link, inward: Link): void {
    const { caller, handlers, links, tap, method } = this.#options;
    if (host.server !== server) {
      this.#pause();
      return;
    }
    this.#pauseMs = MIN_PAUSE_MS;
    this.#state = 'up';
    const connection: Connection = new Connection(
      { caller, host, server, links, outward, inward, tap, method },
      {
        onReply: (reply) => handlers.onReply(reply.body as StorageNodeMethods[M]['reply']),
        onDrain: () => handlers.onDrain(),
        onBroken: () => {
          if (this.#connection !== connection || this.#state !== 'up') return;
          this.#connection = null;
          this.#pause();
          handlers.onDown(new TidemarkError('UNAVAILABLE', `the stream to ${this.#options.nodeId} broke`));
        },
      },
    );
    this.#connection = connection;
    handlers.onUp();
  }

  #pause(): void {
    const { caller, links } = this.#options;
    this.#state = 'pausing';
    const attempt = ++this.#attempt;
    const pauseMs = this.#pauseMs * (0.75 + links.between01() / 2);
    this.#pauseMs = Math.min(this.#pauseMs * 2, MAX_PAUSE_MS);
    caller.after(pauseMs, () => {
      if (this.#attempt === attempt && this.#state === 'pausing') this.#connect();
    });
  }
}

interface ConnectionPlace {
  readonly caller: SimProcess;
  readonly host: Host;
  readonly server: SimServer;
  readonly links: Links;
  readonly outward: Link;
  readonly inward: Link;
  readonly tap: Tap;
  readonly method: StreamMethod;
}

interface ConnectionHandlers {
  readonly onReply: (reply: OutgoingReply) => void;
  readonly onDrain: () => void;
  readonly onBroken: () => void;
}

/** An established connection. Once broken, it stays broken. */
class Connection implements AppendSource, Watcher {
  readonly #place: ConnectionPlace;
  readonly #handlers: ConnectionHandlers;
  readonly #toServer: Lane;
  readonly #toClient: Lane;
  readonly #unanswered = new Set<number>();
  /** Requests that reached the server's machine, but that the server has not read yet. */
  #held: IncomingRequest[] = [];
  #bufferedBytes = 0;
  #isClogged = false;
  #isBroken = false;
  #isFinished = false;
  #isSuspected = false;
  readonly #forgetServer: () => void;

  constructor(place: ConnectionPlace, handlers: ConnectionHandlers) {
    this.#place = place;
    this.#handlers = handlers;
    const { links, outward, inward, host, caller, server } = place;
    this.#toServer = new Lane(links, outward, host.process);
    // Bind to this incarnation of the caller, so that a reply sent after it was killed is dropped.
    this.#toClient = new Lane(links, inward, { incarnation: caller.incarnation });
    links.watchers.add(this);
    server.joinAppends(this);
    this.#forgetServer = server.onClosed(() => this.#breakAtClient(links.delayMs(inward, 0)));
  }

  toServer(message: IncomingRequest): boolean {
    const sizeBytes = sizeOf(message);
    this.#bufferedBytes += sizeBytes;
    this.#toServer.send(sizeBytes, message.method, () => {
      this.#drain(sizeBytes);
      this.#arrive(message);
    });
    if (this.#bufferedBytes <= BUFFER_BYTES) return true;
    this.#isClogged = true;
    return false;
  }

  onAppendsResumed(): void {
    const held = this.#held;
    this.#held = [];
    for (const message of held) this.#arrive(message);
  }

  /** Closes the client side. Messages already sent still arrive, but no reply does. */
  finish(): void {
    this.#isFinished = true;
    this.#toServer.send(0, 'finish', () => this.#leaveServer());
    this.#toClient.stop(0);
    this.#place.links.watchers.delete(this);
  }

  /** Breaks both ends. Some messages in flight still arrive: those that had reached the other machine. */
  #breakNow(): void {
    if (this.#isBroken) return;
    const { links, inward, host } = this.#place;
    this.#toServer.stop(links.between01());
    if (inward.cuts === 0) this.#breakAtClient(links.delayMs(inward, 0));
    else this.#breakAtClient(KEEPALIVE_MIN_MS);
    host.process.later(links.delayMs(inward, 0), 'stream-lost', () => this.#leaveServer());
  }

  onLinksChanged(): void {
    const { outward, inward } = this.#place;
    const isCut = (): boolean => outward.cuts > 0 || inward.cuts > 0;
    if (isCut()) this.#suspect(isCut);
    this.#toServer.flush();
    this.#toClient.flush();
  }

  onStopped(process: SimProcess): void {
    if (process === this.#place.host.process || process === this.#place.caller)
      this.#suspect(() => process.isStopped);
  }

  /** If the caller has ended, its machine notifies the server, or keepalive does if the link is cut. */
  onEnded(process: SimProcess): void {
    const { caller, links, outward, host } = this.#place;
    if (process !== caller) return;
    links.watchers.delete(this);
    const afterMs = outward.cuts > 0 ? KEEPALIVE_MAX_MS : links.delayMs(outward, 0);
    host.process.later(afterMs, 'stream-lost', () => this.#leaveServer());
  }

  onReset(one: string, other: string): void {
    const { caller, host } = this.#place;
    const names = [caller.name, host.process.name];
    if (names.includes(one) && names.includes(other)) this.#breakNow();
  }

  /** Breaks the connection after the keepalive timeout, unless the problem has ended by then. */
  #suspect(isStill: () => boolean): void {
    const { links } = this.#place;
    if (this.#isSuspected) return;
    this.#isSuspected = true;
    const afterMs = KEEPALIVE_MIN_MS + links.between01() * (KEEPALIVE_MAX_MS - KEEPALIVE_MIN_MS);
    links.world.after(afterMs, null, 'keepalive', () => {
      this.#isSuspected = false;
      if (!this.#isBroken && !this.#isFinished && isStill()) this.#breakNow();
    });
  }

  #arrive(message: IncomingRequest): void {
    const { server, host, tap, caller } = this.#place;
    if (host.server !== server) return;
    if (message.method === 'append' && server.areAppendsPaused) {
      this.#held.push(message);
      return;
    }
    tap(caller.name, host.process.name, message.method, 'request');
    if (host.server !== server) return;
    let id = 0;
    const respond = (reply: OutgoingReply): void => {
      this.#unanswered.delete(id);
      this.#toClient.send(sizeOf(reply), message.method, () => {
        tap(host.process.name, caller.name, message.method, 'reply');
        if (!this.#isBroken && !this.#isFinished) this.#handlers.onReply(reply);
      });
    };
    server.receive(message, respond, (given) => {
      id = given;
      this.#unanswered.add(given);
    });
  }

  #drain(sizeBytes: number): void {
    this.#bufferedBytes -= sizeBytes;
    if (!this.#isClogged || this.#bufferedBytes > BUFFER_BYTES / 2) return;
    this.#isClogged = false;
    this.#place.caller.later(0, 'drain', () => {
      if (!this.#isBroken && !this.#isFinished) this.#handlers.onDrain();
    });
  }

  #breakAtClient(delayMs: number): void {
    if (this.#isBroken) return;
    this.#isBroken = true;
    this.#toClient.stop(0);
    this.#place.links.watchers.delete(this);
    this.#place.caller.later(delayMs, 'broken', () => {
      if (!this.#isFinished) this.#handlers.onBroken();
    });
  }

  #leaveServer(): void {
    const { server, host } = this.#place;
    this.#forgetServer();
    server.leaveAppends(this);
    if (host.server !== server) return;
    for (const id of this.#unanswered) server.abandon(id);
    this.#unanswered.clear();
  }
}

function sizeOf(message: IncomingRequest | OutgoingReply): number {
  return message.method === 'append'
    ? MESSAGE_BYTES + ((message.body as Partial<AppendRequest>).boxcar?.length ?? 0)
    : MESSAGE_BYTES;
}
