/**
 * Records when a volume's commits were stamped by a wrong clock, so that those times stay refused after the
 * clock has passed the stamps (src/timeline/clock-skew.ts). While the stamps are ahead, that alone refuses.
 *
 * Stamps that are ahead have one of two causes, and each spoils other times:
 * - A clock was ahead, and this one is right. Then the times from the last stamp before this clock's time up
 *   to the newest stamp are wrong. This is taken for true when this process's clock has jumped ahead and back,
 *   or when it catches up with the stamps without a jump.
 * - This clock is behind. Then the times from the last right stamp until the clock is corrected are wrong, if
 *   there were commits. This is taken for true when the clock jumps past the stamps.
 */
import { isTidemarkError } from '../../../src/base/errors.ts';
import type { Now, Timer } from '../../../src/env/env.ts';
import type { VolumeId } from '../../../src/log/lsn.ts';
import type { SkewedSpan } from '../../../src/register/values.ts';
import { CLOCK_TOLERANCE_MICROS, stampLeadMicros } from '../../../src/timeline/clock-skew.ts';
import { headRun } from '../../../src/timeline/visibility.ts';
import type { AdministeredLog, StampsAhead } from '../../log/volume-log.ts';
import type { TimelineContext } from './context.ts';

const LOOK_INTERVAL_MS = 1_000;

interface Episode extends StampsAhead {
  log: AdministeredLog;
  /** The newest stamp up to the clock's time; null: not looked up yet. */
  lastRightMicros: number | null;
  /** This process gave the stamp, and its clock is now as it was at its start. */
  readonly hasJumpedBack: boolean;
  isRecorded: boolean;
}

export class ClockWatch {
  readonly #context: TimelineContext;
  /** They outlast the closing of their volume. */
  readonly #episodes = new Map<VolumeId, Episode>();
  readonly #started: Now;
  readonly #timer: Timer;
  #looking: Promise<void> | null = null;

  constructor(context: TimelineContext) {
    this.#context = context;
    this.#started = context.clock.now();
    this.#timer = context.timers.every(LOOK_INTERVAL_MS, () => void this.#look());
  }

  /** Including what this process has noticed up to now. */
  async spansOf(volume: VolumeId): Promise<readonly SkewedSpan[]> {
    this.#notice();
    if (this.#episodes.has(volume)) {
      await this.#looking;
      await this.#look();
    }
    return this.#context.directory.skewedSpans.read(volume);
  }

  stop(): void {
    this.#timer.cancel();
  }

  #look(): Promise<void> {
    this.#notice();
    if (this.#episodes.size === 0) return Promise.resolve();
    this.#looking ??= this.#followAll().finally(() => {
      this.#looking = null;
    });
    return this.#looking;
  }

  #notice(): void {
    for (const { log } of this.#context.volumes.opened()) {
      const known = this.#episodes.get(log.volume);
      const ahead = log.past.takeStampsAhead();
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
      this.#context.logger.log('warn', 'commit stamps are ahead of the clock: recent times cannot be read', {
        name: log.name,
        aheadMs: Math.round((ahead.stampMicros - ahead.at.wallMicros) / 1_000),
      });
    }
  }

  async #followAll(): Promise<void> {
    for (const episode of [...this.#episodes.values()]) {
      await this.#follow(episode).catch((error: unknown) => {
        if (!isTidemarkError(error)) throw error;
        const { name } = episode.log;
        this.#context.logger.log('debug', 'could not record a wrong clock; will retry', { name, error });
      });
    }
  }

  async #follow(episode: Episode): Promise<void> {
    const { log, at, stampMicros } = episode;
    const { backups, clock, directory } = this.#context;
    const record = async (afterMicros: number, beforeMicros: number): Promise<void> => {
      await directory.skewedSpans.add(log.volume, { afterMicros, beforeMicros });
      backups?.onChanged(log.name);
    };
    // Without an answer, everything before the clock's time is taken for right.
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

/** How much further the wall clock has moved than the monotonic one. */
function jumpMicros(from: Now, to: Now): number {
  return to.wallMicros - from.wallMicros - (to.monotonicMs - from.monotonicMs) * 1_000;
}
