/**
 * Terms that another compute node has just ended. Its fence comes before its first heartbeat: who looks for a
 * holder in between finds none. A deposed node that took the volume back at once would depose its successor
 * just as that is done, which would do the same in turn, and neither would ever serve.
 */
import type { Clock } from '../../src/env/env.ts';
import type { VolumeId } from '../../src/log/lsn.ts';
import type { VolumeLog } from '../log/volume-log.ts';

/** The successor has twice as long as a take-over took here, within these bounds. */
const MIN_PATIENCE_MS = 1_000;
const MAX_PATIENCE_MS = 6_000;

export class LostTerms {
  readonly #clock: Clock;
  readonly #untilMs = new Map<VolumeId, number>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Of a take-over that begins now. */
  watch(opening: Promise<VolumeLog>): void {
    const startedMs = this.#nowMs();
    const onOpen = (log: VolumeLog): void => {
      const patienceMs = Math.min(
        MAX_PATIENCE_MS,
        Math.max(MIN_PATIENCE_MS, 2 * (this.#nowMs() - startedMs)),
      );
      log.onDeposed(() => {
        const nowMs = this.#nowMs();
        for (const [volume, untilMs] of this.#untilMs) if (untilMs <= nowMs) this.#untilMs.delete(volume);
        this.#untilMs.set(log.volume, nowMs + patienceMs);
      });
    };
    opening.then(onOpen, () => undefined);
  }

  /** How much longer a successor that nobody hears yet is waited for. */
  patienceMs(volume: VolumeId): number {
    const untilMs = this.#untilMs.get(volume);
    return untilMs === undefined ? 0 : Math.max(0, untilMs - this.#nowMs());
  }

  #nowMs(): number {
    return this.#clock.now().monotonicMs;
  }
}
