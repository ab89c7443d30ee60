/** What the connections of a secondary region need from the primary region, and how long they wait for it. */
import type { Role } from '../../../../src/access/roles.ts';
import { isTidemarkError, TidemarkError } from '../../../../src/base/errors.ts';
import type { Lsn } from '../../../../src/log/lsn.ts';
import { interrupted } from '../../../engine/outcome.ts';
import type { RegionLink } from '../link/link.ts';
import { isSource } from '../link/state.ts';
import { indexOf, isSameTenure, type Rank } from '../link/tenures.ts';
import type { ForwardedConnection, SqlLinks } from './sql-links.ts';

/** Strong reads that arrive within this time share one request for the primary region's VDL. */
const REQUEST_INTERVAL_MS = 10;
const RETRY_MS = 100;

/** An LSN that the primary region of a tenure has reported. */
type ReportedLsn = Rank & { readonly lsn: Lsn };

/** Explains why a clone, a snapshot or an export of "now" has failed. */
export function notCurrent({ name, log }: RegionLink, error: unknown): unknown {
  if (!isTidemarkError(error, 'UNAVAILABLE')) return error;
  return new TidemarkError(
    'GLOBAL_NOT_READY',
    `this region may lack commits of volume '${name}' that another has acknowledged`,
    {
      cause: error,
      nextStep: `See \`tidemark global status ${name}\`. To use what this region has, name ${name}@lsn:${log.vdl}.`,
    },
  );
}

export class PrimaryRegion {
  readonly #link: RegionLink;
  readonly #sqlLinks: SqlLinks;
  /** The result of the next request for the VDL. Reads can share that request until it is sent. */
  #next: Promise<ReportedLsn> | null = null;
  #sentAtMs = Number.NEGATIVE_INFINITY;
  #latest: { readonly vdl: ReportedLsn; readonly sentAtMs: number } | null = null;

  constructor(link: RegionLink, sqlLinks: SqlLinks) {
    this.#link = link;
    this.#sqlLinks = sqlLinks;
  }

  connect(role: Role, signal: AbortSignal | undefined): Promise<ForwardedConnection> {
    const link = this.#link;
    const connect = (): Promise<ForwardedConnection> => this.#sqlLinks.connect(link.name, link.state, role);
    return this.#withRetries(connect, signal, ({ connection }) => void connection.close());
  }

  /** Resolves once this region has every commit that was acknowledged `maxStalenessMs` before the call. */
  async catchUp(signal: AbortSignal | undefined, maxStalenessMs = 0): Promise<void> {
    const latest = this.#latest;
    const link = this.#link;
    const isRecent =
      latest !== null &&
      isSameTenure(latest.vdl, link.state) &&
      link.nowMs - latest.sentAtMs < maxStalenessMs;
    await this.whenApplied(
      isRecent ? latest.vdl : await this.#withRetries(() => this.#requestVdl(), signal),
      signal,
    );
  }

  /** Resolves once the state is durable here. That can be after a change of roles between two other regions. */
  async whenApplied({ primary, lsn }: ReportedLsn, signal: AbortSignal | undefined): Promise<void> {
    const link = this.#link;
    const wanted = { copy: primary, lsn };
    const isLeftBehind = (): boolean => indexOf(link.state, wanted) < 0;
    await link.until(
      () => link.hasApplied(wanted) || isLeftBehind() || link.state.stale !== null,
      link.context.commitTimeoutMs,
      signal,
    );
    if (link.hasApplied(wanted)) return;
    throw this.#failure(
      signal,
      isLeftBehind() ? 'it was promoted during the request' : 'replication has not caught up with it',
    );
  }

  /**
   * Retries `work` while the primary region is unreachable, so that a failover there or a promotion here only
   * delays clients. Once that region has been silent for the whole commit timeout, each call makes only one
   * attempt.
   */
  async #withRetries<T>(
    work: () => Promise<T>,
    signal: AbortSignal | undefined,
    discard?: (late: T) => void,
  ): Promise<T> {
    const link = this.#link;
    const { commitTimeoutMs } = link.context;
    const deadlineMs = link.nowMs + commitTimeoutMs;
    const retryUntilMs = deadlineMs - link.primary.silentMs(link.nowMs);
    while (link.state.stale === null) {
      const { state } = link;
      const hasNewPrimary = (): boolean => !isSameTenure(state, link.state);
      const attempt = work();
      if (!(await link.untilSettled(attempt, hasNewPrimary, deadlineMs - link.nowMs, signal))) {
        attempt.then(discard, () => undefined);
        if (hasNewPrimary()) continue;
        break;
      }
      try {
        return await attempt;
      } catch (error) {
        if (!isTidemarkError(error)) throw error;
        if (link.nowMs >= retryUntilMs) throw this.#failure(signal, error.message);
      }
      await link.until(hasNewPrimary, RETRY_MS);
      link.requireOpen();
    }
    throw this.#failure(signal, 'it did not respond in time');
  }

  #requestVdl(): Promise<ReportedLsn> {
    const link = this.#link;
    this.#next ??= link.pause(this.#sentAtMs + REQUEST_INTERVAL_MS - link.nowMs).then(async () => {
      const sentAtMs = link.nowMs;
      this.#next = null;
      this.#sentAtMs = sentAtMs;
      const { view } = await link.callCopy(link.primary, { kind: 'exchange' });
      if (!isSameTenure(view, link.state) || !isSource(view.phase))
        throw new TidemarkError('UNAVAILABLE', 'the regions are swapping their roles');
      if (!view.isCurrent) throw new TidemarkError('UNAVAILABLE', 'it is waiting for another region');
      if (sentAtMs > (this.#latest?.sentAtMs ?? Number.NEGATIVE_INFINITY))
        this.#latest = { vdl: view, sentAtMs };
      return view;
    });
    return this.#next;
  }

  #failure(signal: AbortSignal | undefined, why: string): TidemarkError {
    const link = this.#link;
    if (signal?.aborted === true) return interrupted();
    link.requireOpen();
    const { stale } = link.state;
    return new TidemarkError(
      'UNAVAILABLE',
      `writes and strong reads of volume '${link.name}' need its primary region '${link.primary.region}', but ${stale ?? why}`,
      {
        nextStep: `Reads with the consistency \`session\` or \`snapshot\` still work here. See \`tidemark global status ${link.name}\`.`,
      },
    );
  }
}
