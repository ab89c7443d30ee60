/** Decides whether and when a reader of a change stream connects again after an error. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { TidemarkError } from '../../../src/base/errors.ts';
import { CHANGE_STREAM_RECONNECTS, CHANGE_STREAM_RETRIES, hasCodeIn } from '../../../src/base/retry-codes.ts';

const PAUSE_MS = 500;

const POLICIES = {
  /** A command that a user waits for gives up once it has made no progress for this long. */
  command: { codes: CHANGE_STREAM_RECONNECTS, timeoutMs: 30_000 },
  /** A service outlasts any outage. */
  service: { codes: CHANGE_STREAM_RETRIES, timeoutMs: Number.POSITIVE_INFINITY },
} as const;

export class Reconnects {
  readonly #policy: (typeof POLICIES)[keyof typeof POLICIES];
  readonly #onOutage: (error: TidemarkError) => void;
  #lostAtMs: number | null = null;

  /** `onOutage` receives the first error of each outage. */
  constructor(policy: keyof typeof POLICIES, onOutage: (error: TidemarkError) => void) {
    this.#policy = POLICIES[policy];
    this.#onOutage = onOutage;
  }

  /** Ends the current outage, if there is one. */
  noteProgress(): void {
    this.#lostAtMs = null;
  }

  /** Resolves when the next attempt is due. Rejects with `error` if there must be none, or with the signal's reason. */
  async pauseAfter(error: unknown, signal?: AbortSignal): Promise<void> {
    signal?.throwIfAborted();
    if (!hasCodeIn(error, this.#policy.codes)) throw error;
    if (this.#lostAtMs === null) this.#onOutage(error);
    this.#lostAtMs ??= performance.now();
    if (performance.now() - this.#lostAtMs > this.#policy.timeoutMs) throw error;
    await sleep(PAUSE_MS, undefined, { signal }).catch(() => signal?.throwIfAborted());
  }
}
