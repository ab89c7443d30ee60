/** What a compute node knows of one volume's history. It shows, without any call, whether some can have expired. */
import type { Now } from '../../../src/env/env.ts';
import { type Lsn, NO_LSN } from '../../../src/log/lsn.ts';
import { lastStateOf } from '../../../src/log/run.ts';
import type { ManifestValue, RetentionValue } from '../../../src/register/values.ts';
import type { NamedVolume } from '../../cluster/io/directory.ts';
import type { WindowClock } from '../../log/write/io/window-clock.ts';
import { FloorWindow } from '../../log/write/writer-floor.ts';

/** The GC horizon of a closed volume lags by at most two intervals. */
const INTERVALS_PER_WINDOW = 24;
const MIN_INTERVAL_MS = 1_000;
/** The shortest interval unless a closed volume has history left. */
export const QUIET_INTERVAL_MS = 60_000;

export class WatchedHistory {
  named: NamedVolume;
  windowMs = 0;
  floor: Lsn = NO_LSN;
  /** The highest LSN that a storage node has reported as durable. It may lie inside a large commit. */
  settled: Lsn = NO_LSN;
  /** No state lies between the GC horizon and this LSN. */
  expiredThrough: Lsn = NO_LSN;
  /** The first report of `settled`. The window's clock runs from then. */
  first: { readonly at: Now; readonly settled: Lsn } | null = null;
  clock: WindowClock | null = null;
  isOpen = false;
  /** True if the last survey found a primary that sends heartbeats. */
  isLive = false;
  /** True if the volume may have been written since its segments last reported. */
  needsSurvey = true;
  /** True if a storage node may lack the current retention value. */
  needsSending = false;
  readonly #samples = new FloorWindow(NO_LSN, Number.NEGATIVE_INFINITY);
  #pins: string | null = null;
  /** No state above the GC horizon has an earlier timestamp. */
  #oldestMicros = 0;
  /** True if all history is from the newest epoch, whose writer needs no help to expire it. */
  #isOfOneEpoch = false;

  constructor(named: NamedVolume) {
    this.named = named;
  }

  get hasHistory(): boolean {
    return this.settled > Math.max(this.floor, this.expiredThrough);
  }

  get intervalMs(): number {
    const leastMs = this.hasHistory && !this.isOpen ? MIN_INTERVAL_MS : QUIET_INTERVAL_MS;
    return Math.max(leastMs, Math.floor(this.windowMs / INTERVALS_PER_WINDOW));
  }

  noteRegisters({ windowMs, floor, pins }: RetentionValue, { runs }: ManifestValue): void {
    const names = pins.map(({ name }) => name).join();
    this.needsSending ||= floor > NO_LSN && names !== (this.#pins ?? names);
    this.#pins = names;
    this.windowMs = windowMs;
    this.floor = Math.max(this.floor, floor) as Lsn;
    const oldest = runs.find(
      (run) => run.openedAtMicros > 0 && (lastStateOf(run) ?? Number.POSITIVE_INFINITY) > this.floor,
    );
    this.#isOfOneEpoch = oldest === runs.at(-1);
    this.#oldestMicros = oldest?.openedAtMicros ?? Number.POSITIVE_INFINITY;
  }

  /** `now` must not be earlier than the report. */
  noteSettled(settled: Lsn, now: Now): void {
    this.settled = Math.max(this.settled, settled) as Lsn;
    this.first ??= { at: now, settled };
    this.#samples.onDurable(this.settled, now.monotonicMs, this.windowMs);
  }

  /** Returns the LSN that was settled a whole window ago, by the monotonic clock. */
  sampledAt({ monotonicMs }: Now): Lsn {
    // The last report may have come too soon after a sample to be sampled itself.
    this.#samples.onDurable(this.settled, monotonicMs, this.windowMs);
    return this.#samples.floorAt(monotonicMs, this.windowMs, this.settled) ?? NO_LSN;
  }

  mayHaveExpired(now: Now): boolean {
    if (!this.hasHistory || (this.isLive && this.#isOfOneEpoch)) return false;
    if (this.sampledAt(now) > Math.max(this.floor, this.expiredThrough)) return true;
    const startMicros =
      this.clock?.windowStartMicros(now, this.windowMs) ?? now.wallMicros - this.windowMs * 1_000;
    return startMicros >= this.#oldestMicros;
  }
}
