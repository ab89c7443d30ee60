/**
 * Records the periods in which a wrong clock stamped a volume's commits, so that those times are still
 * refused after the clock has passed the timestamps (src/timeline/clock-skew.ts). Until then, the timestamps
 * being ahead is enough to refuse them.
 *
 * Timestamps can be ahead of the clock for two reasons, which invalidate different periods:
 * - An earlier clock was ahead, and this one is correct. The period from the last timestamp before this
 *   clock's time to the newest timestamp is then invalid. This is assumed if this process's clock jumped
 *   ahead and back, or if it catches up with the timestamps without a jump.
 * - This clock is behind. The period from the last correct timestamp until the clock is corrected is then
 *   invalid, if it had commits. This is assumed if the clock jumps past the timestamps.
 */
import { isTidemarkError } from '../../src/base/errors.ts';
import type { Now } from '../../src/env/env.ts';
import type { VolumeId } from '../../src/log/lsn.ts';
import type { SkewedPeriod } from '../../src/register/values.ts';
import { CLOCK_TOLERANCE_MICROS, stampLeadMicros } from '../../src/timeline/clock-skew.ts';
import { headRun } from '../../src/timeline/visibility.ts';
import type { AdministeredLog, StampsAhead } from '../log/volume-log.ts';
import type { ComputeContext } from './context.ts';
import type { TaskScheduler } from './scheduling/scheduler.ts';

const LOOK_INTERVAL_MS = 1_000;

interface Episode extends StampsAhead {
  log: AdministeredLog;
  /** The newest timestamp at or before the clock's time, or null if it has not been looked up yet. */
  lastRightMicros: number | null;
  /** True if this process assigned the timestamp and its clock has since returned to its original offset. */
  readonly hasJumpedBack: boolean;
  isRecorded: boolean;
}

export class ClockWatch {
  readonly #context: ComputeContext;
  /** The unresolved episodes, by volume. They are kept when a volume is closed. */
  readonly #episodes = new Map<VolumeId, Episode>();
  /** The logs that may have timestamps ahead of the clock. For any other, the clock would have to go back first. */
  readonly #suspects = new Set<AdministeredLog>();
  readonly #started: Now;
  #noticedAtMicros = 0;
  #looking: Promise<void> | null = null;

  constructor(context: ComputeContext, scheduler: TaskScheduler) {
    this.#context = context;
    this.#started = context.clock.now();
    context.volumes.watch({ onReady: ({ log }) => this.#watch(log), needs: () => false });
    scheduler.every({
      intervalMs: LOOK_INTERVAL_MS,
      failure: 'could not record clock skew',
      work: () => this.#look(),
    });
  }

  /** Returns the volume's invalid periods, including those that this process has only just noticed. */
  async skewedPeriodsOf(volume: VolumeId): Promise<readonly SkewedPeriod[]> {
    this.#notice();
    if (this.#episodes.has(volume)) {
      await this.#looking;
      await this.#look();
    }
    return this.#context.directory.skewedPeriods.read(volume);
  }

  #look(): Promise<void> {
    this.#notice();
    if (this.#episodes.size === 0) return Promise.resolve();
    this.#looking ??= this.#followAll().finally(() => {
      this.#looking = null;
    });
    return this.#looking;
  }

  #watch(log: AdministeredLog): void {
    const suspect = (): void => void this.#suspects.add(log);
    suspect();
    log.onSubmitted(suspect);
    log.onSpanSubmitted(suspect);
    log.onEnded(() => this.#suspects.delete(log));
  }

  #notice(): void {
    const { clock, volumes } = this.#context;
    const { wallMicros } = clock.now();
    if (wallMicros < this.#noticedAtMicros) for (const { log } of volumes.opened()) this.#suspects.add(log);
    this.#noticedAtMicros = wallMicros;
    for (const log of this.#suspects) {
      const known = this.#episodes.get(log.volume);
      const ahead = log.past.takeStampsAhead();
      if (known === undefined && ahead === null) this.#suspects.delete(log);
      if (known !== undefined) known.log = log;
      if (known !== undefined || ahead === null) continue;
      const isOwn = stampLeadMicros(ahead.stampMicros, headRun(log.past.manifest.runs).openedAtMicros) > 0;
      const hasJumpedBack = isOwn && Math.abs(jumpMicros(this.#started, ahead.at)) <= CLOCK_TOLERANCE_MICROS;
      this.#episodes.set(log.volume, {
        ...ahead,
        log,
        lastRightMicros: null,
        hasJumpedBack,
        isRecorded: false,
      });
      this.#context.logger.log(
        'warn',
        'commit timestamps are ahead of the clock: recent times cannot be read',
        {
          name: log.name,
          aheadMs: Math.round((ahead.stampMicros - ahead.at.wallMicros) / 1_000),
        },
      );
    }
  }

  async #followAll(): Promise<void> {
    for (const episode of [...this.#episodes.values()]) {
      await this.#follow(episode).catch((error: unknown) => {
        if (!isTidemarkError(error)) throw error;
        const { name } = episode.log;
        this.#context.logger.log('debug', 'could not record clock skew; will retry', { name, error });
      });
    }
  }

  async #follow(episode: Episode): Promise<void> {
    const { log, at, stampMicros } = episode;
    const { listeners, clock, directory } = this.#context;
    const record = async (afterMicros: number, beforeMicros: number): Promise<void> => {
      await directory.skewedPeriods.add(log.volume, { afterMicros, beforeMicros });
      for (const listener of listeners) listener.onChanged?.(log.name);
    };
    // If the lookup fails, all times before the clock's time are assumed to be correct.
    episode.lastRightMicros ??= await log.past.stateAt(at.wallMicros).then(
      (state) => state?.micros ?? 0,
      () => at.wallMicros,
    );
    const now = clock.now();
    const newestMicros = log.past.lastCommitMicros;
    const isOver = stampLeadMicros(stampMicros, now.wallMicros) === 0;
    const wasBehind = isOver && jumpMicros(at, now) > CLOCK_TOLERANCE_MICROS;
    if (!episode.isRecorded && (episode.hasJumpedBack || (isOver && !wasBehind))) {
      await record(episode.lastRightMicros, stampMicros + CLOCK_TOLERANCE_MICROS);
      episode.isRecorded = true;
    }
    if (wasBehind && newestMicros > stampMicros) await record(stampMicros, now.wallMicros);
    if (isOver) this.#episodes.delete(log.volume);
  }
}

/** Returns how much further the wall clock has moved than the monotonic clock. */
function jumpMicros(from: Now, to: Now): number {
  return to.wallMicros - from.wallMicros - (to.monotonicMs - from.monotonicMs) * 1_000;
}
