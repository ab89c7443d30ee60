/**
 * Compares and validates manifests for a segment. A volume's manifests form a sequence. Only the epoch's
 * primary writes them, and each extends the previous one: it may close the open head run, add runs and PGs,
 * declare a span, or seal and merge the oldest runs, but changes nothing else. A segment verifies this before it lets a
 * manifest cut its records, regardless of the sender.
 */
import { countLeading } from '../../../src/base/bisect.ts';
import { type Epoch, compareEpochs, sameEpoch } from '../../../src/log/epoch.ts';
import { type Lsn, NO_LSN, type NodeId, type PgIndex } from '../../../src/log/lsn.ts';
import type { ManifestValue, PgConfig } from '../../../src/register/values.ts';
import { isSealed, type Run } from '../../../src/log/run.ts';
import { lastSealed, sealedTail } from '../../../src/timeline/sealed-runs.ts';
import { closingTail, headRun, runById, runOf } from '../../../src/timeline/visibility.ts';

/** Returns a positive number if `a` is later. Manifests of one epoch are ordered by what they added. */
export function compareManifests(a: ManifestValue, b: ManifestValue): number {
  const byEpoch = compareEpochs(a.epoch, b.epoch);
  if (byEpoch !== 0) return byEpoch;
  const bySpan = (a.span?.lastLsn ?? NO_LSN) - (b.span?.lastLsn ?? NO_LSN);
  return (
    a.runs.length - b.runs.length || configSum(a) - configSum(b) || closedRuns(a) - closedRuns(b) || bySpan
  );
}

/** What a segment already knows to be durable. No committed manifest can cut it. */
export interface Durable {
  readonly pg: PgIndex;
  readonly vdl: Lsn;
  /** `tail` and `coalesced` are each the LSN of a record, or NO_LSN. */
  readonly tail: Lsn;
  readonly coalesced: Lsn;
}

/** Returns null if `next` extends `known` and cuts nothing durable. Otherwise returns the reason. */
export function whyNotExtends(known: ManifestValue, next: ManifestValue, durable: Durable): string | null {
  if (next.volume !== known.volume) return `it belongs to volume ${next.volume}`;
  if (next.pgPages !== known.pgPages || next.pageSizeBytes !== known.pageSizeBytes)
    return 'its page layout differs';
  if (next.inheritedPgs !== known.inheritedPgs) return 'its ancestry differs';
  if (next.pgs.length < known.pgs.length) return 'it has fewer protection groups';
  const sealed = lastSealed(next.runs);
  const isSealedBy = ({ id }: Run): boolean => sealed !== null && id <= sealed.id;
  const lacked = known.runs.find(
    (run, at) => run !== next.runs[at] && isSealedBy(run) && !isCovered(next.runs, run),
  );
  if (lacked !== undefined) return `it lacks run ${lacked.id}`;
  const open = unsealedOf(next.runs);
  for (const [index, run] of known.runs.slice(countLeading(known.runs, isSealedBy)).entries()) {
    const same = open[index];
    if (same === undefined) return `it lacks run ${run.id}`;
    if (same.id !== run.id || same.firstLsn !== run.firstLsn || !sameEpoch(same.epoch, run.epoch)) {
      return `its run ${run.id} differs`;
    }
    if (run.lastLsn !== null && same.lastLsn !== run.lastLsn)
      return `its run ${run.id} was closed at a different LSN`;
  }
  return whyCuts(next.runs, durable);
}

function whyCuts(runs: readonly Run[], { pg, vdl, tail, coalesced }: Durable): string | null {
  // Sealed runs no longer record which LSNs were cut, only which record is their last.
  const openFrom = unsealedOf(runs)[0]?.firstLsn ?? Number.POSITIVE_INFINITY;
  const sealedEnd = sealedTail(runs, pg);
  const isCut = (lsn: Lsn): boolean => (lsn < openFrom ? lsn > sealedEnd : runOf(runs, lsn) === null);
  if (isCut(coalesced)) return `it cuts the coalesced record ${coalesced}`;
  if (vdl < openFrom) return isCut(tail) ? `it cuts the durable record ${tail}` : null;
  const isAtRunsStart = unsealedOf(runs).some((run) => run.firstLsn === vdl + 1);
  return isAtRunsStart || runOf(runs, vdl) !== null ? null : `it cuts the durable LSN ${vdl}`;
}

export function configOf(manifest: ManifestValue, pg: PgIndex): PgConfig | null {
  return manifest.pgs[pg] ?? null;
}

/** Returns the PG's hosts: its members and, during a membership change, the incoming members. */
export function hostsOf(manifest: ManifestValue, pg: PgIndex): readonly NodeId[] {
  const config = configOf(manifest, pg);
  if (config === null) return [];
  const { members, proposed } = config;
  return proposed === null ? members : members.concat(proposed.filter((node) => !members.includes(node)));
}

export function peersOf(manifest: ManifestValue, pg: PgIndex, self: NodeId): readonly NodeId[] {
  return hostsOf(manifest, pg).filter((member) => member !== self);
}

/** Returns the VDL and tail that a committed manifest proves: everything in closed runs is durable. */
export function provenBy(manifest: ManifestValue, pg: PgIndex): { readonly vdl: Lsn; readonly tail: Lsn } {
  const head = headRun(manifest.runs);
  const before = manifest.runs[manifest.runs.length - 2];
  if (head.lastLsn !== null) return { vdl: head.lastLsn, tail: closingTail(head, pg) ?? NO_LSN };
  return {
    vdl: (head.firstLsn - 1) as Lsn,
    tail: before === undefined ? NO_LSN : (closingTail(before, pg) ?? NO_LSN),
  };
}

/**
 * Given the LSN of a record that was once held, returns the PG's newest surviving LSN at or below it: `lsn`
 * itself, or the tail at which its run was cut. Sealed runs do not record where they were cut, so within them
 * the result may be a cut LSN, but it never exceeds their last record.
 */
export function clampToRuns(runs: readonly Run[], pg: PgIndex, lsn: Lsn): Lsn {
  let clamped = Math.min(lsn, sealedTail(runs, pg)) as Lsn;
  for (const run of unsealedOf(runs)) {
    if (run.firstLsn > lsn) break;
    clamped = run.lastLsn === null || lsn <= run.lastLsn ? lsn : (closingTail(run, pg) ?? NO_LSN);
  }
  return clamped;
}

/** Checks that `runs` still covers the coalesced part of `run`. For an open run, that extent is unknown. */
function isCovered(runs: readonly Run[], run: Run): boolean {
  const now = runById(runs, run.id);
  if (now === null || now.firstLsn > run.firstLsn) return false;
  if (run.lastLsn === null) return true;
  const lastLsn = now.lastLsn ?? NO_LSN;
  const isEmpty = run.lastLsn < run.firstLsn;
  if (now.id === run.id) return isEmpty ? lastLsn <= run.lastLsn : lastLsn === run.lastLsn;
  return isEmpty || lastLsn >= run.lastLsn;
}

export function isInstalledAt(manifest: ManifestValue | null, epoch: Epoch): boolean {
  return manifest !== null && sameEpoch(manifest.epoch, epoch);
}

function configSum(manifest: ManifestValue): number {
  return manifest.pgs.reduce((sum, config) => sum + config.configVersion + 1, 0);
}

function closedRuns(manifest: ManifestValue): number {
  return countLeading(manifest.runs, (run) => run.lastLsn !== null);
}

function unsealedOf(runs: readonly Run[]): readonly Run[] {
  return runs.slice(countLeading(runs, isSealed));
}
