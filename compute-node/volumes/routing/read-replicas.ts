/**
 * Manages this node's read replicas of volumes whose primary is another node. Each replica is an SQL engine
 * over the primary's feed, opened on the first read. The primary serves reads until the replica is ready, and
 * whenever the replica cannot.
 */
import type { Logger } from '../../../src/adapters/logger.ts';
import { isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import type { Clock, Timers } from '../../../src/env/env.ts';
import type { Lsn } from '../../../src/log/lsn.ts';
import { pause } from '../../cluster/io/pause.ts';
import type { StorageLinks } from '../../cluster/io/storage-links.ts';
import type { EngineConnection } from '../../engine/api.ts';
import { FollowedLog } from '../../log/replica/io/replica-log.ts';
import type { FollowedFeed } from '../../peers/link.ts';
import type { PeerLinks } from '../../peers/links.ts';
import type { Peer } from '../../peers/messages.ts';
import type { OpenVolumes } from '../open.ts';

/** The pause before reopening a replica that failed to open or lost its feed. */
const RETRY_AFTER_MS = 1_000;
/** A replica that the primary rejects twice within this time (too slow, or too many) pauses this long. */
const TURNED_AWAY_MS = 60_000;

export interface FollowedVolumesOptions {
  readonly volumes: Pick<OpenVolumes, 'openFollowed'>;
  readonly peers: PeerLinks;
  readonly links: StorageLinks;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly logger: Logger;
}

export class FollowedVolume {
  readonly log: FollowedLog;
  readonly #feed: FollowedFeed;
  readonly #connect: () => Promise<EngineConnection>;
  readonly #clock: Clock;
  /** The primary's last response. It covers every commit acknowledged before the request was sent. */
  #answered: { readonly lsn: Lsn; readonly askedAtMs: number } | null = null;
  #asking: Promise<Lsn | null> | null = null;
  #next: Promise<Lsn | null> | null = null;

  constructor(log: FollowedLog, feed: FollowedFeed, connect: () => Promise<EngineConnection>, clock: Clock) {
    this.#clock = clock;
    this.log = log;
    this.#feed = feed;
    this.#connect = connect;
  }

  connect(): Promise<EngineConnection> {
    return this.#connect();
  }

  /**
   * Returns an LSN that covers every commit acknowledged before this call, or null if the primary cannot
   * answer. Calls made while a request is in flight share the next request.
   */
  askNewest(): Promise<Lsn | null> {
    if (this.#asking === null) return this.#ask();
    this.#next ??= this.#asking.then(() => {
      this.#next = null;
      return this.#ask();
    });
    return this.#next;
  }

  /** Works like `askNewest`, but reuses a response whose request is less than `maxStalenessMs` old. */
  askRecent(maxStalenessMs: number): Promise<Lsn | null> {
    const answered = this.#answered;
    const isRecent = answered !== null && this.#clock.now().monotonicMs - answered.askedAtMs < maxStalenessMs;
    return isRecent ? Promise.resolve(answered.lsn) : this.askNewest();
  }

  #ask(): Promise<Lsn | null> {
    const askedAtMs = this.#clock.now().monotonicMs;
    const asking = this.#feed.askNewest();
    this.#asking = asking;
    void asking.then((lsn) => {
      if (lsn !== null) this.#answered = { lsn, askedAtMs };
      if (this.#asking === asking) this.#asking = null;
    });
    return asking;
  }
}

type Entry =
  | { readonly kind: 'opening'; readonly isOver: Promise<void> }
  | { readonly kind: 'open'; readonly volume: FollowedVolume }
  | { readonly kind: 'failed'; readonly untilMs: number };

export class FollowedVolumes {
  readonly #options: FollowedVolumesOptions;
  readonly #entries = new Map<string, Entry>();
  readonly #turnedAwayAtMs = new Map<string, number>();

  constructor(options: FollowedVolumesOptions) {
    this.#options = options;
  }

  /** Returns the replica if it is open. Otherwise returns null, and starts opening it unless backing off. */
  peek(name: string, holder: Peer): FollowedVolume | null {
    const entry = this.#entries.get(name);
    if (entry?.kind === 'open') return entry.volume;
    if (entry === undefined || (entry.kind === 'failed' && entry.untilMs <= this.#nowMs())) {
      this.#entries.set(name, { kind: 'opening', isOver: this.#open(name, holder) });
    }
    return null;
  }

  /** Works like `peek`, but waits up to `timeoutMs` for the replica to open. */
  async whenOpen(name: string, holder: Peer, timeoutMs: number): Promise<FollowedVolume | null> {
    const open = this.peek(name, holder);
    const entry = this.#entries.get(name);
    if (open !== null || entry?.kind !== 'opening') return open;
    await Promise.race([entry.isOver, pause(this.#options.timers, timeoutMs)]);
    return this.peek(name, holder);
  }

  /** Returns the logs of the open replicas, by volume name. */
  list(): ReadonlyMap<string, FollowedLog> {
    const open = [...this.#entries].flatMap(([name, entry]) =>
      entry.kind === 'open' ? ([[name, entry.volume.log]] as const) : [],
    );
    return new Map(open);
  }

  async #open(name: string, holder: Peer): Promise<void> {
    const { volumes, clock, logger } = this.#options;
    let feed: FollowedFeed | null = null;
    try {
      const engine = await volumes.openFollowed(name, async () => {
        const followed = await this.#follow(name, holder);
        feed = followed.feed;
        return followed.log;
      });
      if (feed === null)
        throw new TidemarkError(
          'UNAVAILABLE',
          `volume '${name}' already has a read replica on this compute node`,
        );
      const volume = new FollowedVolume(engine.log, feed, () => engine.connect(), clock);
      this.#entries.set(name, { kind: 'open', volume });
      engine.log.onDeposed((reason) => this.#failed(name, reason));
    } catch (error) {
      this.#failed(name, error);
      if (!isTidemarkError(error)) throw error;
      logger.log('info', 'could not open a read replica; forwarding reads to the primary', {
        volume: name,
        error,
      });
    }
  }

  async #follow(
    name: string,
    holder: Peer,
  ): Promise<{ readonly log: FollowedLog; readonly feed: FollowedFeed }> {
    const { peers, links, clock, timers } = this.#options;
    const link = await peers.to(holder);
    return new Promise((resolve, reject) => {
      let log: FollowedLog | null = null;
      const feed = link.follow(name, {
        onBegin: (start) => {
          log = new FollowedLog({
            name,
            start,
            links,
            clock,
            timers,
            tellReadPoint: (lsn) => feed.tellReadPoint(lsn),
            onClosed: () => feed.end(),
          });
          resolve({ log, feed });
        },
        onChanged: (changed) => log?.take(changed),
        onManifest: (manifest) => log?.setManifest(manifest),
        onEnd: (reason) => {
          if (log === null) reject(reason);
          else log.end(reason);
        },
      });
    });
  }

  #failed(name: string, reason: unknown): void {
    const nowMs = this.#nowMs();
    let pauseMs = RETRY_AFTER_MS;
    if (isTidemarkError(reason, 'OVERLOADED')) {
      const lastMs = this.#turnedAwayAtMs.get(name);
      if (lastMs !== undefined && nowMs - lastMs < TURNED_AWAY_MS) pauseMs = TURNED_AWAY_MS;
      this.#turnedAwayAtMs.set(name, nowMs);
    }
    this.#entries.set(name, { kind: 'failed', untilMs: nowMs + pauseMs });
  }

  #nowMs(): number {
    return this.#options.clock.now().monotonicMs;
  }
}
