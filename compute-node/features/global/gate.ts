/**
 * Decides whether the primary region may write and serve strong reads.
 *
 * Invariants
 * 1. The gate is closed once another region is known to be promoted. After the volume is opened, the gate stays
 *    closed until each region's first response, which would report a promotion, or for FIRST_RESPONSE_MS at most.
 * 2. The gate is open only if each region with an armed `--max-lag` T follows, has responded to a request that was
 *    sent within the last T, and has every commit older than T. Its promotion waits longer than T after the last such
 *    response, so the two regions never both write.
 * 3. The gate is closed until a promotion has advanced the AUTOINCREMENT counters.
 */
import { runsAround } from '../../../src/backup/states.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import type { Lsn } from '../../../src/log/lsn.ts';
import { type ClockReading, readClocks } from '../../cluster/clock-readings.ts';
import { interrupted } from '../../engine/outcome.ts';
import type { Gate } from '../../volumes/registry.ts';
import type { RegionLink } from './link/link.ts';
import type { View } from './link/messages.ts';
import { type CopyId, maxLagOf, regionOf } from './link/roster.ts';
import { detachCommand, otherCopies } from './link/state.ts';
import { isSameTenure } from './link/tenures.ts';
import { requireRepeatable } from './log/backtrack-check.ts';

const FIRST_RESPONSE_MS = 1_000;

export class PrimaryGate implements Gate {
  /** True in the first run after this region's own promotion. It does not wait for first responses. */
  readonly isJustPromoted: boolean;
  readonly #link: RegionLink;
  /** The copies whose first response has not arrived. */
  readonly #awaited: Set<CopyId>;
  /** For each copy, the send time of the latest request to which it responded as one that follows. */
  readonly #sentAt = new Map<CopyId, ClockReading>();

  constructor(link: RegionLink) {
    const { state, log } = link;
    const { runs } = log.past.manifest;
    this.#link = link;
    this.isJustPromoted =
      state.promotion !== null && runsAround(runs, state.promotion.start.lsn).next === runs.at(-1);
    this.#awaited = new Set(this.isJustPromoted ? [] : otherCopies(state));
    void link.pause(FIRST_RESPONSE_MS).then(() => {
      if (link.hasEnded) return;
      this.#awaited.clear();
      link.notify();
    });
  }

  get isOpen(): boolean {
    const link = this.#link;
    const { armed, keyGap } = link.state;
    if (this.#awaited.size > 0 || link.successor !== null || keyGap > 0) return false;
    return armed.every((copy) => this.isWithinLimit(copy));
  }

  /** Returns true if the copy meets invariant 2, whether or not its limit is armed. */
  isWithinLimit(copy: CopyId): boolean {
    const link = this.#link;
    const maxLagMs = maxLagOf(link.state.roster, copy);
    const sentAt = this.#sentAt.get(copy);
    if (maxLagMs === null || sentAt === undefined) return false;
    const now = readClocks(link.context.clock);
    // The monotonic clock may stand still while the machine is suspended.
    const sinceSentMs = Math.max(now.monotonicMs - sentAt.monotonicMs, now.uptimeMs - sentAt.uptimeMs);
    const lagMs = now.monotonicMs - (link.contact(copy).lag.oldestMs ?? now.monotonicMs);
    return sinceSentMs < maxLagMs && lagMs < maxLagMs;
  }

  onResponse(copy: CopyId, view: View | null, sentAt: ClockReading): void {
    const isFollowing = view !== null && isSameTenure(view, this.#link.state) && view.position !== null;
    if (isFollowing) this.#sentAt.set(copy, sentAt);
    this.#awaited.delete(copy);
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
    const { state } = link;
    const late = state.armed.find((copy) => !this.isWithinLimit(copy));
    if (late === undefined || link.successor !== null)
      throw new TidemarkError('UNAVAILABLE', `volume '${link.name}' is changing its primary region`, {
        nextStep: 'Retry the request.',
      });
    throw new TidemarkError(
      'UNAVAILABLE',
      `volume '${link.name}' has stopped, because region '${regionOf(late)}' is unreachable or more than ${maxLagOf(state.roster, late)} ms behind (--max-lag)`,
      {
        nextStep: `Restore that region. If it is lost and was not promoted, run \`${detachCommand(link.name, state, late)} --force\`.`,
      },
    );
  }
}
