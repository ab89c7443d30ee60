/**
 * The primary's end of a link from another compute node, with that node's connections and read replicas.
 *
 * A primary that cannot confirm its epoch for a while drops the volume's connections and feeds, because the
 * other node may be able to reach a new primary. It also drops everything on a link that has gone silent.
 */
import { TidemarkError } from '../../src/base/errors.ts';
import type { Timer, Timers } from '../../src/env/env.ts';
import type { Lsn } from '../../src/log/lsn.ts';
import type { VolumeMode } from '../../src/register/mode.ts';
import type { Engine, EngineConnection } from '../engine/api.ts';
import type { AdministeredLog } from '../log/volume-log.ts';
import { ALIVE_INTERVAL_MS } from './link.ts';
import type { Destination, FailoverCause, FromPrimary, Peer, PeerChannel, ToPrimary } from './messages.ts';
import { notOpenHere, ServedConnection } from './served-connection.ts';
import { type Replica, ServedFeed } from './served-feed.ts';
import { LivenessMeter } from './liveness.ts';
import { serializeError } from './serialized-errors.ts';
import { deadlinesOf } from '../../src/base/deadlines.ts';

/**
 * The limit on read replicas per volume. Each costs the primary a message whenever VDL advances. Further
 * compute nodes forward their reads.
 */
export const MAX_REPLICAS = 15;
/** Each interval checks the epochs of this many connections and feeds in turn, besides those that are in use. */
const IDLE_PROOFS = 64;

interface HeldVolume {
  readonly log: AdministeredLog;
  readonly engine: Engine;
  readonly mode?: VolumeMode;
  readonly gate?: { readonly isOpen: boolean };
}

/** The volumes for which this compute node is the primary. */
interface HeldVolumes {
  /** Returns null if this node is not the volume's primary. */
  peek(name: string): Promise<HeldVolume> | null;
  /** See OpenVolumes.confirm. A link from another region names no destination. */
  confirm?(log: AdministeredLog, destination: Destination): Promise<void>;
  /**
   * Takes the volume over after `primary` releases it. Resolves once requests for the volume wait for that.
   */
  takeFrom(name: string, primary: string): Promise<{ readonly opening: Promise<unknown> }>;
}

/** The feeds of this compute node's volumes. Each exists as long as it has a read replica. */
export class ServedFeeds {
  readonly #feeds = new Map<AdministeredLog, ServedFeed>();

  of(log: AdministeredLog): ServedFeed {
    return this.#feeds.getOrInsertComputed(log, () => new ServedFeed(log, () => this.#feeds.delete(log)));
  }

  replicasOf(log: AdministeredLog): number {
    return this.#feeds.get(log)?.size ?? 0;
  }
}

export interface ServedLinkOptions {
  /** Distinguishes this link's read replicas from those of other links. */
  readonly id: string;
  readonly channel: PeerChannel<FromPrimary, ToPrimary>;
  readonly volumes: HeldVolumes;
  readonly feeds: ServedFeeds;
  /** Applies the blocks that the other node may not know of yet. */
  readonly blocks?: { guard(name: string, connection: EngineConnection): EngineConnection } | undefined;
  /** Returns the next primary of a volume that was open here, or null if it is unknown. */
  readonly nextPrimary: (volume: string) => Peer | null;
  /** Called before a planned failover to this node, which it refuses by throwing. */
  readonly onArrival?: ((volume: string, cause: FailoverCause) => void) | undefined;
  readonly timers: Timers;
  readonly onClosed: () => void;
  /** How long the other end may be silent. The default is `stalledMs`, because no takeover waits for this. */
  readonly silentAfterMs?: number;
  /**
   * Receives unexpected exceptions of forwarded requests. Without it, those outside a statement are thrown.
   */
  readonly onBug?: (error: unknown) => void;
}

/** Tracks how long the primary has waited to confirm its epoch, for a volume that this link uses. */
interface Proof {
  awaitedMs: number;
  /** The VCL at the previous check during this wait, or null before the first check. */
  vcl: Lsn | null;
  /** The log's `confirmedSequence` at the previous check. */
  sequence: number;
}

interface ReplicaSubscription {
  readonly replica: Replica;
  readonly feed: ServedFeed;
  /** Returns true if another volume may have a newer state. The replica then forwards its strong reads. */
  readonly mayBeBehind: () => boolean;
  readonly stopWatching: () => void;
}

export class ServedLink {
  readonly #options: ServedLinkOptions;
  readonly #connections = new Map<number, ServedConnection>();
  readonly #batches = { count: 0 };
  readonly #following = new Map<number, ReplicaSubscription>();
  /** The log that each connection and feed uses, by its number. */
  readonly #used = new Map<number, AdministeredLog>();
  /** The connections and feeds that had a message since the last interval, or run a batch. */
  readonly #active = new Set<number>();
  #inTurn = this.#used.keys();
  /** The logs whose confirmation is outstanding. */
  readonly #awaited = new Set<AdministeredLog>();
  readonly #proofs = new WeakMap<AdministeredLog, Proof>();
  readonly #aliveTimer: Timer;
  readonly #liveness: LivenessMeter;
  #isClosed = false;

  constructor(options: ServedLinkOptions) {
    this.#options = options;
    const { channel, timers } = options;
    this.#liveness = new LivenessMeter(channel);
    channel.onMessages = (messages) => {
      this.#liveness.reset();
      for (const message of messages) {
        if (message.kind === 'run') this.#active.add(message.connection);
        else if ('feed' in message) this.#active.add(message.feed);
        try {
          this.#handle(message);
        } catch (error) {
          if (!('connection' in message)) throw error;
          this.#failConnection(message.connection, error);
        }
      }
    };
    channel.onClosed = () => this.#onClosed();
    this.#aliveTimer = timers.every(ALIVE_INTERVAL_MS, () => this.#onInterval());
  }

  close(): void {
    this.#options.channel.close();
    this.#onClosed();
  }

  #handle(message: ToPrimary): void {
    switch (message.kind) {
      case 'connect':
        this.#connect(message);
        return;
      case 'run':
        this.#connections
          .get(message.connection)
          ?.run(message)
          .catch((error: unknown) => this.#failConnection(message.connection, error));
        return;
      case 'taken':
        this.#connections.get(message.connection)?.taken(message.run, message.events);
        return;
      case 'stop':
        this.#connections.get(message.connection)?.stop(message.run);
        return;
      case 'interrupt':
        this.#connections.get(message.connection)?.interrupt();
        return;
      case 'unattended':
        this.#connections.get(message.connection)?.attendance.leave(message.isAbandoned);
        return;
      case 'renew':
        this.#connections.get(message.connection)?.renew();
        return;
      case 'disconnect':
        void this.#connections.get(message.connection)?.close();
        this.#forget(message.connection);
        return;
      case 'follow':
        void this.#follow(message.feed, message.volume);
        return;
      case 'unfollow':
        this.#unfollow(message.feed);
        return;
      case 'read-point': {
        const following = this.#following.get(message.feed);
        following?.feed.holdReadPoint(following.replica, message.lsn);
        return;
      }
      case 'ask-newest':
        void this.#reportNewest(message.feed, message.question);
        return;
      case 'take':
        void this.#take(message);
        return;
      case 'alive':
        return;
      default:
        message satisfies never;
    }
  }

  #send(message: FromPrimary): void {
    if (!this.#isClosed) this.#options.channel.send(message);
  }

  #onInterval(): void {
    this.#options.channel.send({ kind: 'alive' });
    const { timers, silentAfterMs = deadlinesOf(timers).stalledMs } = this.#options;
    if (this.#liveness.tick(ALIVE_INTERVAL_MS) >= silentAfterMs) {
      this.close();
      return;
    }
    this.#activateInTurn();
    const logs = new Set([...this.#awaited, ...[...this.#active].flatMap((id) => this.#used.get(id) ?? [])]);
    for (const id of this.#active) if (this.#connections.get(id)?.isRunning !== true) this.#active.delete(id);
    const lost = new Set([...logs].filter((log) => !this.#prove(log)));
    if (lost.size > 0) for (const [id, log] of [...this.#used]) if (lost.has(log)) this.#giveUp(id, log);
  }

  #activateInTurn(): void {
    for (let left = Math.min(IDLE_PROOFS, this.#used.size); left > 0;) {
      const next = this.#inTurn.next();
      if (next.done === true) this.#inTurn = this.#used.keys();
      else {
        this.#active.add(next.value);
        left -= 1;
      }
    }
  }

  /** Returns false if the log has been unable to confirm its epoch for too long. */
  #prove(log: AdministeredLog): boolean {
    const proof = this.#proofs.get(log) ?? { awaitedMs: 0, vcl: null, sequence: 0 };
    this.#proofs.set(log, proof);
    const hasResponses = log.confirmedSequence > proof.sequence;
    proof.sequence = log.confirmedSequence;
    if (this.#awaited.has(log)) {
      // The confirmation may be queued behind a large transaction or earlier heartbeats. While VCL advances
      // or those are answered, a quorum is slow but reachable.
      const { vcl } = log.status();
      const hasMoved = proof.vcl !== null && vcl > proof.vcl;
      proof.vcl = vcl;
      proof.awaitedMs = hasMoved || hasResponses ? 0 : proof.awaitedMs + ALIVE_INTERVAL_MS;
      return proof.awaitedMs < deadlinesOf(this.#options.timers).silentMs;
    }
    this.#awaited.add(log);
    proof.awaitedMs = 0;
    proof.vcl = null;
    const onEnd = (): void => void this.#awaited.delete(log);
    log.confirmReadable().then(onEnd, onEnd);
    return true;
  }

  #giveUp(id: number, log: AdministeredLog): void {
    const { silentMs } = deadlinesOf(this.#options.timers);
    const reason = new TidemarkError(
      'UNAVAILABLE',
      `the primary of volume '${log.name}' cannot reach enough storage nodes: fewer than three responded for ${silentMs} ms`,
      { nextStep: 'Retry. If the nodes are up but their machines are busy, raise --deadline-factor.' },
    );
    this.#connections.get(id)?.giveUp(reason);
    this.#forget(id);
    this.#endFeed(id, reason);
  }

  /** Ends only that connection: the link also carries other clients' transactions. */
  #failConnection(id: number, error: unknown): void {
    const { onBug } = this.#options;
    if (onBug === undefined) throw error;
    onBug(error);
    const reason = new TidemarkError('INTERNAL', 'an internal error occurred on the primary', {
      nextStep: "See that compute node's log.",
    });
    const connection = this.#connections.get(id);
    if (connection === undefined)
      this.#send({ kind: 'given-up', connection: id, error: serializeError(reason) });
    else connection.giveUp(reason);
    this.#forget(id);
  }

  #forget(connection: number): void {
    this.#connections.delete(connection);
    this.#used.delete(connection);
  }

  #connect({ connection: id, volume, role, ...destination }: Extract<ToPrimary, { kind: 'connect' }>): void {
    const { volumes, nextPrimary, timers, onBug, blocks } = this.#options;
    const opening = (volumes.peek(volume) ?? Promise.reject(notOpenHere(volume))).then(
      async ({ engine, log }) => {
        await volumes.confirm?.(log, destination);
        if (this.#connections.has(id)) this.#used.set(id, log);
        const connecting = engine.connect({ readonly: false, role });
        return blocks === undefined ? connecting : connecting.then((inner) => blocks.guard(log.name, inner));
      },
    );
    const send = (message: FromPrimary): void => this.#send(message);
    const next = (): Peer | null => nextPrimary(volume);
    const served = { id, opening, send, nextPrimary: next, batches: this.#batches, timers, onBug };
    this.#connections.set(id, new ServedConnection(served));
  }

  async #follow(feed: number, volume: string): Promise<void> {
    const { id, channel, volumes, feeds } = this.#options;
    try {
      const { log, mode, gate } = await (volumes.peek(volume) ?? Promise.reject(notOpenHere(volume)));
      if (this.#isClosed) return;
      if (feeds.replicasOf(log) >= MAX_REPLICAS) {
        throw new TidemarkError('OVERLOADED', `volume '${volume}' already has ${MAX_REPLICAS} read replicas`);
      }
      const replica: Replica = {
        feed,
        id: `replica ${id}.${feed}`,
        waitingBytes: () => channel.waitingBytes,
        send: (message) => this.#send(message),
      };
      const served = feeds.of(log);
      const mayBeBehind = (): boolean =>
        mode?.kind === 'frozen' || mode?.kind === 'secondary' || gate?.isOpen === false;
      const stopWatching = log.onEnded((reason) => this.#endFeed(feed, reason));
      this.#following.set(feed, { replica, feed: served, mayBeBehind, stopWatching });
      this.#used.set(feed, log);
      served.add(replica);
    } catch (error) {
      this.#send({ kind: 'feed-ends', feed, error: serializeError(error) });
    }
  }

  #endFeed(feed: number, reason: Error): void {
    if (!this.#following.has(feed)) return;
    this.#unfollow(feed);
    this.#send({ kind: 'feed-ends', feed, error: serializeError(reason) });
  }

  #unfollow(feed: number): void {
    const following = this.#following.get(feed);
    this.#following.delete(feed);
    this.#used.delete(feed);
    following?.stopWatching();
    following?.feed.remove(following.replica);
  }

  async #take({ question, volume, from, cause }: Extract<ToPrimary, { kind: 'take' }>): Promise<void> {
    let error: unknown = null;
    try {
      this.#options.onArrival?.(volume, cause);
      const { opening } = await this.#options.volumes.takeFrom(volume, from);
      this.#send({ kind: 'taking', question });
      await opening;
    } catch (thrown) {
      error = thrown;
    }
    this.#send({ kind: 'taken', question, error: error === null ? null : serializeError(error) });
  }

  async #reportNewest(feed: number, question: number): Promise<void> {
    const following = this.#following.get(feed);
    const lsn = following === undefined || following.mayBeBehind() ? null : await following.feed.newest();
    this.#send({ kind: 'newest', question, lsn });
  }

  #onClosed(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#aliveTimer.cancel();
    for (const connection of this.#connections.values()) void connection.close();
    this.#connections.clear();
    for (const feed of [...this.#following.keys()]) this.#unfollow(feed);
    this.#options.onClosed();
  }
}
