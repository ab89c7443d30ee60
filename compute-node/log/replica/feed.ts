/**
 * The feed from a volume's primary to its read replicas lists the pages that have new durable versions. It
 * carries no records: a replica invalidates its cached version and fetches the page when a query reads it.
 *
 * A writer's LSNs are dense, so a list of pages is enough: the first page was changed by `firstLsn`, the
 * second by the next LSN, and so on. A large commit is an update of its own, which lists no pages.
 *
 * Invariants
 * 1. Each update begins where the previous one ended, and ends at a VDL, which is the end of an MTR.
 * 2. The feed omits MTRs submitted before it was created, so it starts only once they are durable.
 */
import { assert } from '../../../src/base/assert.ts';
import { type Lsn, type PageNumber, toLsn } from '../../../src/log/lsn.ts';
import type { Mtr } from '../../../src/log/record.ts';
import type { PagesChanged } from '../pages-changed.ts';
import type { AdministeredLog, RemoteChanges, SubmittedMtr, SubmittedSpan } from '../volume-log.ts';

interface Change {
  readonly cpl: Lsn;
  readonly pages: readonly PageNumber[];
  /** Present for a large commit. */
  readonly tails?: readonly Lsn[];
}

export class VolumeFeed {
  readonly #startLsn: Lsn;
  /** The changes that are not durable yet. */
  #waiting: Change[] = [];
  #reported: Lsn;

  /** `headLsn` is the LSN of the newest submitted MTR. */
  constructor(headLsn: Lsn) {
    this.#startLsn = headLsn;
    this.#reported = headLsn;
  }

  /** The last LSN that was published. The next update starts after it. */
  get reportedLsn(): Lsn {
    return this.#reported;
  }

  /** True once replicas may start, because every MTR that the feed omits is durable. */
  hasStarted(vdl: Lsn): boolean {
    return vdl >= this.#startLsn;
  }

  /** Subscribes to the log's MTRs. Returns a function that unsubscribes. */
  watch(log: Pick<AdministeredLog, 'onSubmitted' | 'onSpanSubmitted'>): () => void {
    const stops = [
      log.onSubmitted((mtr, submitted) => this.onSubmitted(mtr, submitted)),
      log.onSpanSubmitted((submitted) => this.onSpanSubmitted(submitted)),
    ];
    return () => {
      for (const stop of stops) stop();
    };
  }

  onSubmitted({ changes }: Mtr, { firstLsn, cpl }: SubmittedMtr): void {
    this.#add(firstLsn, { cpl, pages: changes.map(({ page }) => page) });
  }

  onSpanSubmitted({ firstLsn, cpl, tails }: SubmittedSpan): void {
    this.#add(firstLsn, { cpl, pages: [], tails });
  }

  /** Returns the next update that `vdl` has made durable, or null if there is none. Call it until then. */
  onVdl(vdl: Lsn): PagesChanged | null {
    const [first] = this.#waiting;
    if (first === undefined || first.cpl > vdl) return null;
    const firstLsn = toLsn(this.#reported + 1);
    // A span begins only when all earlier MTRs are durable, so it is always the first to wait.
    const { cpl: lastLsn, tails } = first;
    let count = 1;
    while (tails === undefined && (this.#waiting[count]?.cpl ?? Number.POSITIVE_INFINITY) <= vdl) count += 1;
    const covered = this.#waiting.splice(0, count);
    this.#reported = (covered.at(-1) as Change).cpl;
    const pages = covered.flatMap((change) => change.pages);
    return tails === undefined ? { firstLsn, pages } : { firstLsn, pages, span: { lastLsn, tails } };
  }

  #add(firstLsn: Lsn, change: Change): void {
    assert(firstLsn === (this.#waiting.at(-1)?.cpl ?? this.#reported) + 1, 'the feed missed an MTR');
    this.#waiting.push(change);
  }
}

/**
 * Returns the feed of a log that is written here, but not by the SQL engine. Call it before the engine
 * subscribes to the VDL, because the engine must learn of a change first.
 */
export function changesOf(log: AdministeredLog): RemoteChanges {
  const feed = new VolumeFeed(log.headLsn);
  const listeners = new Set<(changed: PagesChanged) => void>();
  feed.watch(log);
  log.onVdl((vdl) => {
    for (let changed = feed.onVdl(vdl); changed !== null; changed = feed.onVdl(vdl))
      for (const listener of listeners) listener(changed);
  });
  return {
    onChanges: (listener) => {
      listeners.add(listener);
      return () => listeners.delete(listener);
    },
  };
}
