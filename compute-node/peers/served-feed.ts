/** The feed that a primary sends to a volume's read replicas. All replicas share one feed. */
import { TidemarkError } from '../../src/base/errors.ts';
import type { Lsn } from '../../src/log/lsn.ts';
import { encodeManifest } from '../../src/register/codec.ts';
import type { ManifestValue } from '../../src/register/values.ts';
import { VolumeFeed } from '../log/replica/feed.ts';
import type { AdministeredLog } from '../log/volume-log.ts';
import type { FromHolder } from './messages.ts';
import { tellError } from './serialized-errors.ts';

/** A read replica with more unsent data than this is cut off and has to start again. */
const MAX_WAITING_BYTES = 16 * 1024 * 1024;
/** How long a replica's read point is retained. This exceeds the interval between its reports. */
const HOLD_MS = 30_000;

export interface Follower {
  readonly feed: number;
  /** A unique id, under which the replica's read point is retained. */
  readonly id: string;
  readonly waitingBytes: () => number;
  readonly send: (message: FromHolder) => void;
}

export class ServedFeed {
  readonly #log: AdministeredLog;
  readonly #changes: VolumeFeed;
  readonly #followers = new Set<Follower>();
  readonly #newcomers = new Set<Follower>();
  readonly #leave: readonly (() => void)[];
  readonly #onEmpty: () => void;
  #manifest: ManifestValue;

  constructor(log: AdministeredLog, onEmpty: () => void) {
    this.#log = log;
    this.#onEmpty = onEmpty;
    this.#changes = new VolumeFeed(log.headLsn);
    this.#manifest = log.past.manifest;
    this.#leave = [
      log.onSubmitted((mtr, submitted) => this.#changes.onSubmitted(mtr, submitted)),
      log.onVdl((vdl) => this.#onVdl(vdl)),
    ];
  }

  get size(): number {
    return this.#followers.size + this.#newcomers.size;
  }

  add(follower: Follower): void {
    this.#newcomers.add(follower);
    this.#beginNewcomers(this.#log.vdl);
  }

  remove(follower: Follower): void {
    const isKnown = this.#followers.delete(follower) || this.#newcomers.delete(follower);
    if (!isKnown) return;
    this.#log.past.holdReadPoint(follower.id, this.#log.vdl, 0);
    if (this.size > 0) return;
    for (const leave of this.#leave) leave();
    this.#onEmpty();
  }

  holdReadPoint({ id }: Follower, lsn: Lsn): void {
    this.#log.past.holdReadPoint(id, lsn, HOLD_MS);
    this.#tellManifest();
  }

  /** Returns the VDL after confirming that no other node could have written, or null if that fails. */
  async newest(): Promise<Lsn | null> {
    const { vdl } = this.#log;
    return this.#log.confirmReadable().then(
      () => vdl,
      () => null,
    );
  }

  #onVdl(vdl: Lsn): void {
    this.#beginNewcomers(vdl);
    this.#tellManifest();
    const changed = this.#changes.onVdl(vdl);
    if (changed === null) return;
    for (const follower of [...this.#followers]) {
      const { feed, send, waitingBytes } = follower;
      if (waitingBytes() <= MAX_WAITING_BYTES) send({ kind: 'changed', feed, ...changed });
      else this.#cutOff(follower);
    }
  }

  /** Starts new replicas at the LSN from which the feed's next message continues. */
  #beginNewcomers(vdl: Lsn): void {
    if (this.#newcomers.size === 0 || !this.#changes.hasStarted(vdl)) return;
    const at = this.#changes.toldLsn;
    const { past } = this.#log;
    const manifest = encodeManifest(this.#manifest);
    const requiredScls = this.#manifest.pgs.map(({ pg }) => past.requiredScl(pg, at));
    for (const follower of this.#newcomers) {
      const { feed, id, send } = follower;
      past.holdReadPoint(id, at, HOLD_MS);
      this.#followers.add(follower);
      send({ kind: 'feed-begins', feed, manifest, vdl: at, requiredScls });
    }
    this.#newcomers.clear();
  }

  #tellManifest(): void {
    const { manifest } = this.#log.past;
    if (manifest === this.#manifest) return;
    this.#manifest = manifest;
    if (this.#followers.size === 0) return;
    const encoded = encodeManifest(manifest);
    for (const { feed, send } of this.#followers) send({ kind: 'manifest', feed, manifest: encoded });
  }

  #cutOff(follower: Follower): void {
    const error = new TidemarkError('OVERLOADED', 'the read replica cannot keep up with the primary');
    follower.send({ kind: 'feed-ends', feed: follower.feed, error: tellError(error) });
    this.remove(follower);
  }
}
