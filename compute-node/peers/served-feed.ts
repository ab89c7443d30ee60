/** The feed that a primary sends to a volume's read replicas. All replicas share one feed. */
import { TidemarkError } from '../../src/base/errors.ts';
import type { Lsn } from '../../src/log/lsn.ts';
import { encodeManifest } from '../../src/register/manifest-codec.ts';
import type { ManifestValue } from '../../src/register/values.ts';
import type { PagesChanged } from '../log/pages-changed.ts';
import { VolumeFeed } from '../log/replica/feed.ts';
import type { AdministeredLog } from '../log/volume-log.ts';
import type { FromPrimary } from './messages.ts';
import { serializeError } from './serialized-errors.ts';

/** A read replica with more unsent data than this is cut off and has to start again. */
const MAX_WAITING_BYTES = 16 * 1024 * 1024;
/** How long a replica's read point is retained. This exceeds the interval between its reports. */
const HOLD_MS = 30_000;

export interface Replica {
  readonly feed: number;
  /** A unique id, under which the replica's read point is retained. */
  readonly id: string;
  readonly waitingBytes: () => number;
  readonly send: (message: FromPrimary) => void;
}

export class ServedFeed {
  readonly #log: AdministeredLog;
  readonly #changes: VolumeFeed;
  readonly #replicas = new Set<Replica>();
  readonly #newcomers = new Set<Replica>();
  readonly #leave: readonly (() => void)[];
  readonly #onEmpty: () => void;
  #manifest: ManifestValue;

  constructor(log: AdministeredLog, onEmpty: () => void) {
    this.#log = log;
    this.#onEmpty = onEmpty;
    this.#changes = new VolumeFeed(log.headLsn);
    this.#manifest = log.past.manifest;
    this.#leave = [this.#changes.watch(log), log.onVdl((vdl) => this.#onVdl(vdl))];
  }

  get size(): number {
    return this.#replicas.size + this.#newcomers.size;
  }

  add(replica: Replica): void {
    this.#newcomers.add(replica);
    this.#beginNewcomers(this.#log.vdl);
  }

  remove(replica: Replica): void {
    const isKnown = this.#replicas.delete(replica) || this.#newcomers.delete(replica);
    if (!isKnown) return;
    this.#log.past.holdReadPoint(replica.id, this.#log.vdl, 0);
    if (this.size > 0) return;
    for (const leave of this.#leave) leave();
    this.#onEmpty();
  }

  holdReadPoint({ id }: Replica, lsn: Lsn): void {
    this.#log.past.holdReadPoint(id, lsn, HOLD_MS);
    this.#reportManifest();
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
    this.#reportManifest();
    for (let changed = this.#changes.onVdl(vdl); changed !== null; changed = this.#changes.onVdl(vdl))
      this.#send(changed);
  }

  #send(changed: PagesChanged): void {
    for (const replica of [...this.#replicas]) {
      const { feed, send, waitingBytes } = replica;
      if (waitingBytes() <= MAX_WAITING_BYTES) send({ kind: 'changed', feed, ...changed });
      else this.#cutOff(replica);
    }
  }

  /** Starts new replicas at the LSN from which the feed's next message continues. */
  #beginNewcomers(vdl: Lsn): void {
    if (this.#newcomers.size === 0 || !this.#changes.hasStarted(vdl)) return;
    const at = this.#changes.reportedLsn;
    const { past } = this.#log;
    const manifest = encodeManifest(this.#manifest);
    const requiredScls = this.#manifest.pgs.map(({ pg }) => past.requiredScl(pg, at));
    for (const replica of this.#newcomers) {
      const { feed, id, send } = replica;
      past.holdReadPoint(id, at, HOLD_MS);
      this.#replicas.add(replica);
      send({ kind: 'feed-begins', feed, manifest, vdl: at, requiredScls });
    }
    this.#newcomers.clear();
  }

  #reportManifest(): void {
    const { manifest } = this.#log.past;
    if (manifest === this.#manifest) return;
    this.#manifest = manifest;
    if (this.#replicas.size === 0) return;
    const encoded = encodeManifest(manifest);
    for (const { feed, send } of this.#replicas) send({ kind: 'manifest', feed, manifest: encoded });
  }

  #cutOff(replica: Replica): void {
    const error = new TidemarkError('OVERLOADED', 'the read replica cannot keep up with the primary');
    replica.send({ kind: 'feed-ends', feed: replica.feed, error: serializeError(error) });
    this.remove(replica);
  }
}
