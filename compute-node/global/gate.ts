/**
 * Decides whether the primary region may write and serve strong reads.
 *
 * Invariants
 * 1. The gate is closed once the other region is known to be promoted. After the volume is opened, the gate stays
 *    closed until that region's first response, which would report a promotion, or for FIRST_RESPONSE_MS at most.
 * 2. With an armed `--max-lag` T, the gate is open only if a following secondary region has responded to a request
 *    that was sent within the last T, and has every commit older than T. A promotion waits longer than T after the
 *    last such response, so the regions never both write.
 * 3. The gate is closed until a promotion has advanced the AUTOINCREMENT counters.
 */
import { runsAround } from '../../src/backup/states.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import type { Lsn } from '../../src/log/lsn.ts';
import { type ClockReading, readClocks } from '../cluster/clock-readings.ts';
import { interrupted } from '../engine/outcome.ts';
import type { Gate } from '../volumes/registry.ts';
import type { RegionLink } from './link/link.ts';
import type { View } from './link/messages.ts';
import { requireRepeatable } from './log/backtrack-check.ts';

const FIRST_RESPONSE_MS = 1_000;

export class PrimaryGate implements Gate {
  /** True in the first run after this region's own promotion. The other region cannot have a higher number yet. */
  readonly isJustPromoted: boolean;
  readonly #link: RegionLink;
  #awaitsFirstResponse: boolean;
  /** The send time of the latest request to which a following secondary region has responded. */
  #sentAt: ClockReading | null = null;

  constructor(link: RegionLink) {
    const { state, log } = link;
    const { runs } = log.past.manifest;
    this.#link = link;
    this.isJustPromoted =
      state.promotion !== null && runsAround(runs, state.promotion.start.lsn).next === runs.at(-1);
    this.#awaitsFirstResponse = !this.isJustPromoted;
    void link.pause(FIRST_RESPONSE_MS).then(() => link.hasEnded || this.onResponse(null, null));
  }

  get isOpen(): boolean {
    const link = this.#link;
    const { isArmed, keyGap } = link.state;
    if (this.#awaitsFirstResponse || link.isOutranked || keyGap > 0) return false;
    return !isArmed || this.isWithinLimit;
  }

  /** True if invariant 2 allows writes, whether or not the limit is armed. */
  get isWithinLimit(): boolean {
    const { state, lag, context } = this.#link;
    if (state.maxLagMs === null || this.#sentAt === null) return false;
    const now = readClocks(context.clock);
    // The monotonic clock may stand still while the machine is suspended.
    const sinceSentMs = Math.max(
      now.monotonicMs - this.#sentAt.monotonicMs,
      now.uptimeMs - this.#sentAt.uptimeMs,
    );
    const lagMs = now.monotonicMs - (lag.oldestMs ?? now.monotonicMs);
    return sinceSentMs < state.maxLagMs && lagMs < state.maxLagMs;
  }

  onResponse(view: View | null, sentAt: ClockReading | null): void {
    const isFollowing = view !== null && view.number === this.#link.state.number && view.position !== null;
    if (isFollowing) this.#sentAt = sentAt;
    this.#awaitsFirstResponse = false;
    this.#link.notify();
  }

  checkBacktrack(lsn: Lsn): Promise<void> {
    return requireRepeatable(this.#link, lsn);
  }

  async whenOpen(signal?: AbortSignal): Promise<void> {
    const link = this.#link;
    if (await link.until(() => this.isOpen, link.context.commitTimeoutMs, signal)) return;
    if (signal?.aborted === true) throw interrupted();
    link.requireOpen();
    const { otherRegion, isArmed, maxLagMs } = link.state;
    if (!isArmed || link.isOutranked)
      throw new TidemarkError('UNAVAILABLE', `volume '${link.name}' is changing its primary region`, {
        nextStep: 'Retry the request.',
      });
    throw new TidemarkError(
      'UNAVAILABLE',
      `volume '${link.name}' has stopped, because region '${otherRegion}' is unreachable or more than ${maxLagMs} ms behind (--max-lag)`,
      {
        nextStep: `Restore that region. If it is lost and was not promoted, run \`tidemark global detach ${link.name} --force\`.`,
      },
    );
  }
}
