/**
 * Chooses the retired records and released names that the cluster forgets (docs/internals/many-volumes.md). It finds
 * them in the cached listing, so it makes no call until one is due.
 *
 * Invariants
 * 1. The listing only suggests. A volume or a name goes on the proof that all six acceptors hold its tombstone.
 * 2. A volume stays while the mode of another one names it (referenced.ts).
 * 3. A name stays while it is reserved, or while an embedded replica must still learn that its transaction is lost.
 */
import { isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import type { VolumeId } from '../../../src/log/lsn.ts';
import { sameBytes } from '../../../src/register/bytes.ts';
import { decodeName } from '../../../src/register/codec.ts';
import {
  type ForgottenValue,
  type ForgottenVolume,
  RECORD_PREFIX,
  REPLICAS_PREFIX,
  NAME_PREFIX,
} from '../../../src/register/forgetting.ts';
import { isFree } from '../../cluster/io/name-moves.ts';
import { CachedRegisters } from '../../cluster/io/listing/cached-registers.ts';
import type { ComputeContext } from '../context.ts';
import type { PeriodicTask, TaskScheduler } from '../scheduling/scheduler.ts';
import { referencedBy } from './referenced.ts';
import { type ForgottenBatch, Rounds } from './rounds.ts';
import { findTombstone, type Tombstone } from './tombstones.ts';
import type { MetadataNodes } from '../../cluster/metadata-nodes.ts';

/** Until then, a request that is still on its way finds the tombstones and leaves nothing behind. */
const GRACE_MS = 3_600_000;
/** Runs are this rare, so that they collect many drops. */
const RUNS_PER_GRACE = 4;
/** A round of this size has about 20 KiB. */
const BATCH_ENTRIES = 256;
const CONCURRENCY = 8;
/** A record learns of a move of the registers last, so interrupted moves leave it behind. */
const UNRECORDED_MOVES = 2;

/** What is known of the registers that list a name's embedded replicas. */
export interface ReplicaRegisters {
  readonly keysOf: (name: string) => readonly string[];
  readonly empty: Uint8Array;
  readonly abandonedAfterMs: number;
}

interface Waiting {
  readonly sinceMs: number;
  dueMs: number;
  isReferenced: boolean;
}

export class Forgetter {
  readonly #context: ComputeContext;
  readonly #replicas: ReplicaRegisters | undefined;
  readonly #graceMs: number;
  readonly #members: MetadataNodes;
  readonly #rounds: Rounds;
  /** The tombstones by register key. */
  readonly #waiting = new Map<string, Waiting>();
  /** True if this node or another may have left a round unfinished. */
  #isUnsettled = false;

  constructor(context: ComputeContext, replicas: ReplicaRegisters | undefined, graceMs = GRACE_MS) {
    const { metadata, records, listing } = context.directory;
    this.#context = context;
    this.#replicas = replicas;
    this.#graceMs = graceMs;
    this.#members = metadata;
    this.#rounds = new Rounds(context, this.#members);
    this.#follow(RECORD_PREFIX, records.cached);
    this.#follow(NAME_PREFIX, listing.names);
  }

  /** The number of dropped volumes that wait to be forgotten. */
  get waitingVolumes(): number {
    let count = 0;
    for (const [key, { isReferenced }] of this.#waiting) if (isRecord(key) && !isReferenced) count += 1;
    return count;
  }

  runOn(scheduler: TaskScheduler): void {
    const task: PeriodicTask = scheduler.every({
      intervalMs: Math.ceil(this.#graceMs / RUNS_PER_GRACE / 1_000) * 1_000,
      failure: 'could not forget dropped volumes',
      work: () => this.run(() => task.isStopped),
    });
  }

  /** Forgets what is due. Rejects if a storage node does not respond. */
  async run(isStopped: () => boolean = () => false): Promise<void> {
    try {
      await this.#forgetDue(isStopped);
    } catch (cause) {
      const { draining } = this.#context.directory.cluster;
      const drained = this.#members.members.filter((node) => draining.includes(node));
      if (!isTidemarkError(cause) || drained.length === 0) throw cause;
      throw new TidemarkError(cause.code, cause.message, {
        cause,
        nextStep: `Check that the storage nodes run, including ${drained.join(' and ')}, which must still hand over its copy of the cluster's metadata. If its machine is gone, run \`tidemark node drain\` again.`,
      });
    }
  }

  async #forgetDue(isStopped: () => boolean): Promise<void> {
    const nowMs = this.#nowMs;
    const due = await this.#unreferenced([...this.#waiting].filter(([, { dueMs }]) => dueMs <= nowMs));
    if (due.length === 0 && !this.#isUnsettled) return;
    this.#isUnsettled = true;
    let settled = await this.#rounds.settle();
    const replicas = this.#replicaListing();
    if (due.length > 0) await replicas.refresh();
    while (due.length > 0 && settled !== null && !isStopped()) {
      const batch = await this.#takeBatch(due, replicas);
      if (batch.volumes.length + batch.values.length > 0) settled = await this.#rounds.forget(settled, batch);
    }
    this.#isUnsettled = settled === null;
  }

  get #nowMs(): number {
    return this.#context.clock.now().monotonicMs;
  }

  #follow<T>(prefix: string, cached: CachedRegisters<T>): void {
    const note = (key: string): void => {
      const sinceMs = this.#nowMs;
      if (cached.vacant.has(key))
        this.#waiting.set(prefix + key, { sinceMs, dueMs: sinceMs + this.#graceMs, isReferenced: false });
      else if (this.#waiting.delete(prefix + key) && cached.get(key) === null) this.#isUnsettled = true;
    };
    for (const key of cached.vacant) note(key);
    cached.onChange(note);
  }

  /** Returns the keys that may go, and postpones the others (invariant 2). */
  async #unreferenced(due: readonly (readonly [string, Waiting])[]): Promise<string[]> {
    if (due.length === 0) return [];
    const { records, settings } = this.#context.directory;
    const standing = (await records.list()).map(({ volume }) => volume);
    await settings.cached.refresh();
    const referenced = referencedBy(standing, (volume) => settings.cached.get(volume)?.mode);
    for (const [key, waiting] of due) {
      waiting.isReferenced = isRecord(key) && referenced.has(volumeOf(key));
      if (waiting.isReferenced) waiting.dueMs = this.#nowMs + this.#graceMs;
    }
    return due.filter(([, { isReferenced }]) => !isReferenced).map(([key]) => key);
  }

  /** Removes keys from `due` until the batch is full. */
  async #takeBatch(due: string[], replicas: CachedRegisters<Uint8Array>): Promise<ForgottenBatch> {
    const volumes: ForgottenVolume[] = [];
    const values: ForgottenValue[] = [];
    let floor = 0;
    while (due.length > 0 && volumes.length + values.length < BATCH_ENTRIES) {
      const found = await Promise.all(
        due.splice(-CONCURRENCY).map((key) => this.#tombstonesOf(key, replicas)),
      );
      for (const tombstone of found.flat()) {
        const { key, value } = tombstone;
        floor = Math.max(floor, tombstone.floor);
        if (!isRecord(key)) values.push(tombstone);
        else
          volumes.push({
            volume: volumeOf(key),
            generation: decodeName(value).registerGeneration + UNRECORDED_MOVES,
          });
      }
    }
    return { floor, volumes, values };
  }

  /** Returns the tombstone of a record, or those of a name and its replicas. Returns none unless all can go. */
  async #tombstonesOf(key: string, replicas: CachedRegisters<Uint8Array>): Promise<readonly Tombstone[]> {
    const find = (of: string, isTombstone: (value: Uint8Array) => boolean): Promise<Tombstone | null> =>
      findTombstone(this.#context, this.#members, of, isTombstone);
    const own = await find(key, (value) =>
      isRecord(key) ? decodeName(value).volume === null : isFree(decodeName(value)),
    );
    if (own === null) return [];
    if (this.#replicas === undefined) return [own];
    const found: (Tombstone | null)[] = [own];
    const { keysOf, empty, abandonedAfterMs } = this.#replicas;
    const isAbandoned = this.#nowMs - (this.#waiting.get(key)?.sinceMs ?? this.#nowMs) >= abandonedAfterMs;
    for (const replicaKey of isRecord(key) ? [] : keysOf(key.slice(NAME_PREFIX.length))) {
      const listed = replicas.get(replicaKey.slice(REPLICAS_PREFIX.length));
      if (listed === null) continue;
      if (isAbandoned && !sameBytes(listed, empty)) {
        await this.#context.directory.registers.change(replicaKey, this.#members, (current) =>
          current !== null && sameBytes(current, listed) ? empty : null,
        );
      }
      found.push(await find(replicaKey, (value) => sameBytes(value, empty)));
    }
    return found.every((tombstone) => tombstone !== null) ? found : [];
  }

  #replicaListing(): CachedRegisters<Uint8Array> {
    const { directory, clients, timers } = this.#context;
    const { registers, cluster } = directory;
    const options = { registers, clients, timers, clusterId: cluster.clusterId, members: this.#members };
    return new CachedRegisters(options, REPLICAS_PREFIX, (bytes) => bytes);
  }
}

function isRecord(key: string): boolean {
  return key.startsWith(RECORD_PREFIX);
}

function volumeOf(recordKey: string): VolumeId {
  return recordKey.slice(RECORD_PREFIX.length) as VolumeId;
}
