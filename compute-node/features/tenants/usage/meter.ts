/** Gathers a compute node's counts and sizes in memory, and flushes them. It has no timer while it holds nothing. */
import { coalesced } from '../../../../src/adapters/coalesced.ts';
import { isTidemarkError } from '../../../../src/base/errors.ts';
import type { Random, Timer } from '../../../../src/env/env.ts';
import type { VolumeId } from '../../../../src/log/lsn.ts';
import type { Runtime } from '../../../cluster/io/environment.ts';
import { addCounts, type RowCounts } from '../../../engine/api.ts';
import type { MeasuredSize } from '../../../timelines/listing/sizes.ts';
import { INBOXES, inboxOf } from './ledgers.ts';
import { UsageOutbox } from './outbox.ts';
import { hourOf, sizeRow, type TenantKey } from './steps.ts';
import type { UsageStore } from './store.ts';
import { withinDeadline } from '../../../cluster/io/pause.ts';

/** Usage is flushed this long after it arose, so a crash loses about this much. */
export const FLUSH_AFTER_MS = 10_000;
/** Counts wait no longer than this for the sizes, with which they share a write. */
const SIZES_WAIT_MS = 1_000;
/** Nodes whose clocks disagree about the hour would otherwise fold after every flush. */
const MIN_FOLD_PAUSE_MS = 10 * 60_000;
/** A size that cannot be read is tried again with this many flushes. */
const SIZE_ATTEMPTS = 6;
const WRITER_ID_CHARS = 16;

export interface UsageMeterOptions extends Runtime {
  readonly store: UsageStore;
  /** Returns the tenant for which `volume` has just served the name, or null if there is none. Never rejects. */
  readonly identify: (name: string, volume: VolumeId | null) => Promise<VolumeId | null>;
  readonly random: Random;
}

/** The counts of one name, volume and hour. */
interface Tally {
  readonly name: string;
  readonly volume: VolumeId | null;
  readonly tenantId: Promise<VolumeId | null>;
  readonly hour: number;
  counts: RowCounts;
  lastUsedAtMs: number;
}

interface DueSize extends TenantKey {
  readonly hour: number;
  readonly measure: () => Promise<MeasuredSize | null>;
  attempts: number;
}

/** What is on its way to one inbox. */
interface Lane {
  readonly inbox: number;
  readonly outbox: UsageOutbox;
  readonly tallies: Tally[];
  readonly sizes: Map<string, DueSize>;
  readonly measure: () => Promise<void>;
  readonly write: () => Promise<void>;
  /** The number of flushes and rounds of measuring that are under way. */
  running: number;
  foldedAtMs: number;
}

export class UsageMeter {
  readonly #options: UsageMeterOptions;
  /** The newest unflushed tally of each name. */
  readonly #tallies = new Map<string, Tally>();
  readonly #lanes: readonly Lane[];
  #folding: Promise<void> = Promise.resolve();
  #timer: Timer | null = null;
  #isStopped = false;

  constructor(options: UsageMeterOptions) {
    this.#options = options;
    const writer = options.random.id(WRITER_ID_CHARS);
    this.#lanes = INBOXES.map((inbox) => {
      const lane: Lane = {
        inbox,
        outbox: new UsageOutbox(options.store, inbox, writer),
        tallies: [],
        sizes: new Map(),
        measure: coalesced(() => this.#measure(lane)),
        write: coalesced(() => this.#write(lane)),
        running: 0,
        foldedAtMs: Number.NEGATIVE_INFINITY,
      };
      return lane;
    });
  }

  get isUnflushed(): boolean {
    return this.#unflushed(null).length > 0;
  }

  /** Counts a batch. `volume` is the volume that ran it, if that is known. */
  count(name: string, volume: VolumeId | null, counts: RowCounts): void {
    const lastUsedAtMs = this.#nowMs();
    const hour = hourOf(lastUsedAtMs);
    const known = this.#tallies.get(name);
    if (known?.volume === volume && known.hour === hour) {
      known.counts = addCounts(known.counts, counts);
      known.lastUsedAtMs = lastUsedAtMs;
    } else {
      const tally = {
        name,
        volume,
        tenantId: this.#options.identify(name, volume),
        hour,
        counts,
        lastUsedAtMs,
      };
      this.#tallies.set(name, tally);
      this.#laneOf(name).tallies.push(tally);
      this.#schedule();
    }
  }

  /** Notes that the tenant's size may have changed. The next flush calls the last `measure` that was given. */
  noteSize({ name, tenantId }: TenantKey, measure: DueSize['measure']): void {
    const hour = hourOf(this.#nowMs());
    this.#laneOf(name).sizes.set(name, { name, tenantId, hour, measure, attempts: 0 });
    this.#schedule();
  }

  /** Records that the tenant existed until now, with this size if it is known. */
  record(tenant: TenantKey, size: MeasuredSize | null, purposeMark?: number): void {
    this.#laneOf(tenant.name).outbox.add({ ...sizeRow(tenant, hourOf(this.#nowMs()), size), purposeMark });
    this.#schedule();
  }

  /** Records the tenant's end, and measures its size now if that is due. */
  async end(tenant: TenantKey): Promise<void> {
    this.record(tenant, null);
    const lane = this.#laneOf(tenant.name);
    const due = lane.sizes.get(tenant.name);
    if (due === undefined) return;
    await withinDeadline(
      this.#options.timers,
      SIZES_WAIT_MS,
      this.#attempt(lane, () => this.#measure(lane, [due])),
      false,
    );
  }

  /** Stores what has been noted for the name, or for all names. Returns false if some of it has to wait. */
  async flush(name: string | null): Promise<boolean> {
    const lanes = this.#unflushed(name);
    return (await Promise.all(lanes.map((lane) => this.#flush(lane)))).every(Boolean);
  }

  /** Ends the background work. `flush` still works. */
  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
  }

  #unflushed(name: string | null): Lane[] {
    return (name === null ? this.#lanes : [this.#laneOf(name)]).filter(
      ({ running, outbox, tallies, sizes }) =>
        running > 0 ||
        !outbox.isEmpty ||
        (name === null ? tallies.length + sizes.size > 0 : this.#tallies.has(name) || sizes.has(name)),
    );
  }

  async #flush(lane: Lane): Promise<boolean> {
    const { timers } = this.#options;
    let isMeasured = false;
    const isWritten = await this.#attempt(lane, async () => {
      isMeasured = await withinDeadline(timers, SIZES_WAIT_MS, this.#attempt(lane, lane.measure), false);
      await lane.write();
    });
    return isWritten && isMeasured;
  }

  async #attempt(lane: Lane, work: () => Promise<void>): Promise<boolean> {
    lane.running += 1;
    try {
      await work();
      return true;
    } catch (error) {
      this.#logFailure(error);
      return false;
    } finally {
      lane.running -= 1;
      if (lane.running === 0 && (!lane.outbox.isEmpty || lane.sizes.size > 0)) this.#schedule();
    }
  }

  async #measure({ sizes, outbox }: Lane, wanted: readonly DueSize[] = [...sizes.values()]): Promise<void> {
    for (const due of wanted) {
      if (sizes.get(due.name) === due) sizes.delete(due.name);
      try {
        outbox.add(sizeRow(due, due.hour, await due.measure()));
      } catch (error) {
        this.#logFailure(error);
        due.attempts += 1;
        if (due.attempts < SIZE_ATTEMPTS && !sizes.has(due.name)) sizes.set(due.name, due);
      }
    }
  }

  async #write(lane: Lane): Promise<void> {
    const tallies = lane.tallies.splice(0);
    for (const { name } of tallies) this.#tallies.delete(name);
    for (const { name, hour, counts, lastUsedAtMs, ...tally } of tallies) {
      const tenantId = await tally.tenantId;
      const steps = [{ hour, hours: 1, size: null, ...counts }];
      if (tenantId !== null) lane.outbox.add({ name, tenantId, lastUsedAtMs, steps });
    }
    if (await lane.outbox.flush(hourOf(this.#nowMs()))) this.#fold(lane);
  }

  /** Folds in the background, one inbox at a time. */
  #fold(lane: Lane): void {
    const { clock, store } = this.#options;
    const { monotonicMs } = clock.now();
    if (monotonicMs - lane.foldedAtMs < MIN_FOLD_PAUSE_MS) return;
    lane.foldedAtMs = monotonicMs;
    this.#folding = this.#folding
      .then(() => (this.#isStopped ? undefined : store.fold(lane.inbox)))
      .catch((error: unknown) => this.#logFailure(error));
  }

  #schedule(): void {
    if (this.#isStopped) return;
    this.#timer ??= this.#options.timers.after(FLUSH_AFTER_MS, () => {
      this.#timer = null;
      void this.flush(null);
    });
  }

  #logFailure(error: unknown): void {
    const isExpected = isTidemarkError(error) && error.code !== 'CORRUPT';
    this.#options.logger.log(isExpected ? 'debug' : 'error', 'could not record usage; will retry', { error });
  }

  #laneOf(name: string): Lane {
    return this.#lanes[inboxOf(name)] as Lane;
  }

  #nowMs(): number {
    return Math.floor(this.#options.clock.now().wallMicros / 1_000);
  }
}
