/**
 * Delays a takeover after this node was deposed. The successor fences before it sends its first heartbeat, so
 * a search for the primary in between finds none. If the deposed node took the volume back immediately, the
 * two nodes would keep deposing each other and neither would serve.
 */
import type { Clock } from '../../src/env/env.ts';
import type { VolumeId } from '../../src/log/lsn.ts';
import type { VolumeLog } from '../log/volume-log.ts';

/** The successor gets twice as long as this node's own takeover took, within these bounds. */
const MIN_WAIT_MS = 1_000;
const MAX_WAIT_MS = 6_000;

export class TakeoverBackoff {
  readonly #clock: Clock;
  readonly #untilMs = new Map<VolumeId, number>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Times a takeover that starts now, and starts the backoff when its log is deposed. */
  watch(opening: Promise<VolumeLog>): void {
    const startedMs = this.#nowMs();
    const onOpen = (log: VolumeLog): void => {
      const rivalWaitMs = Math.min(MAX_WAIT_MS, Math.max(MIN_WAIT_MS, 2 * (this.#nowMs() - startedMs)));
      log.onDeposed(() => {
        const nowMs = this.#nowMs();
        // Thousands of volumes can be deposed at once, so only the oldest entries are checked.
        for (const [volume, untilMs] of this.#untilMs) {
          if (untilMs > nowMs) break;
          this.#untilMs.delete(volume);
        }
        this.#untilMs.delete(log.volume);
        this.#untilMs.set(log.volume, nowMs + rivalWaitMs);
      });
    };
    opening.then(onOpen, () => undefined);
  }

  /** Returns how much longer to wait for a successor that has sent no heartbeat yet. */
  rivalWaitMs(volume: VolumeId): number {
    const untilMs = this.#untilMs.get(volume);
    return untilMs === undefined ? 0 : Math.max(0, untilMs - this.#nowMs());
  }

  #nowMs(): number {
    return this.#clock.now().monotonicMs;
  }
}
