/**
 * The feed from a volume's primary to its read replicas lists the pages that have new durable versions. It
 * carries no records: a replica invalidates its cached version and fetches the page when a query reads it.
 *
 * A writer's LSNs are dense, so a list of pages is enough: the first page was changed by `firstLsn`, the
 * second by the next LSN, and so on.
 *
 * Invariants
 * 1. Each update begins where the previous one ended, and ends at a VDL, which is the end of an MTR.
 * 2. The feed omits MTRs submitted before it was created, so it starts only once they are durable.
 */
import { assert } from '../../../src/base/assert.ts';
import { type Lsn, type PageNumber, toLsn } from '../../../src/log/lsn.ts';
import type { Mtr } from '../../../src/log/record.ts';
import type { PagesChanged } from '../pages-changed.ts';
import type { AdministeredLog, RemoteChanges, SubmittedMtr } from '../volume-log.ts';

interface Change {
  readonly cpl: Lsn;
  readonly pages: readonly PageNumber[];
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

  onSubmitted({ changes }: Mtr, { firstLsn, cpl }: SubmittedMtr): void {
    assert(firstLsn === (this.#waiting.at(-1)?.cpl ?? this.#reported) + 1, 'the feed missed an MTR');
    this.#waiting.push({ cpl, pages: changes.map(({ page }) => page) });
  }

  /** Returns the changes that `vdl` has made durable, or null if there are none. */
  onVdl(vdl: Lsn): PagesChanged | null {
    let count = 0;
    while (count < this.#waiting.length && (this.#waiting[count] as Change).cpl <= vdl) count += 1;
    if (count === 0) return null;
    const covered = this.#waiting.splice(0, count);
    const firstLsn = toLsn(this.#reported + 1);
    this.#reported = (covered.at(-1) as Change).cpl;
    return { firstLsn, pages: covered.flatMap(({ pages }) => pages) };
  }
}

/**
 * Returns the feed of a log that is written here, but not by the SQL engine. Call it before the engine
 * subscribes to the VDL, because the engine must learn of a change first.
 */
export function changesOf(log: AdministeredLog): RemoteChanges {
  const feed = new VolumeFeed(log.headLsn);
  const listeners = new Set<(changed: PagesChanged) => void>();
  log.onSubmitted((mtr, submitted) => feed.onSubmitted(mtr, submitted));
  log.onVdl((vdl) => {
    const changed = feed.onVdl(vdl);
    if (changed !== null) for (const listener of listeners) listener(changed);
  });
  return {
    onChanges: (listener) => {
      listeners.add(listener);
      return () => listeners.delete(listener);
    },
  };
}
