/** Keeps the latest report of each compute node in memory, for the other compute nodes. */
import { MAX_REPORTED, type PeerReport } from '../../src/messages/peer-reports.ts';

/** No compute node uses an older report, whatever its deadline factor. */
const KEPT_MS = 15_000;
/** These bound the memory and the size of a reply. A full report of the longest names has about 20,000 characters. */
const MAX_REPORTS = MAX_REPORTED;
const MAX_REPORT_CHARS = 24_000;

export class ComputeReports {
  readonly #reports = new Map<string, { readonly report: PeerReport; readonly atMs: number }>();

  /** Stores the report, and returns those of the other compute nodes. */
  exchange(own: PeerReport, nowMs: number): PeerReport[] {
    for (const [computeId, { atMs }] of this.#reports)
      if (computeId === own.computeId || nowMs - atMs >= KEPT_MS) this.#reports.delete(computeId);
    const others = Array.from(this.#reports.values(), ({ report, atMs }) => ({
      ...report,
      ageMs: Math.round(nowMs - atMs),
    }));
    if (others.length < MAX_REPORTS && JSON.stringify(own).length <= MAX_REPORT_CHARS)
      this.#reports.set(own.computeId, { report: own, atMs: nowMs });
    return others;
  }
}
