/**
 * Step 3 of a takeover computes where the durable log ends from the reports of the fenced segments. It is a
 * pure function of the manifest and those reports, and runs again whenever a report is added or withdrawn.
 *
 * The result is correct because an acknowledged record is on four of its PG's six segments. Any three intact
 * inventories overlap any four segments (3 + 4 > 6), and the fence prevents further appends. So a record that
 * three intact segments all lack was never durable. A record that any segment holds may be kept: keeping more
 * than was acknowledged is safe, keeping less is not. The newcomers of a membership change do not
 * count, because every writer counts the members until it has committed a manifest with others.
 *
 * Invariants
 * 1. Only records that the manifest's runs admit exist. All others are ghosts and are ignored.
 * 2. A result requires four promises and three intact inventories from the members of every PG.
 * 3. The computed VDL is never below a VDL that any segment received, nor below the head run's first − 1. If
 *    the listed records do not reach that far without a gap, the result is a shortage: more nodes must
 *    respond, and the log is never cut on a guess.
 * 4. Above the highest reported VDL the log is dense across all PGs, because one writer allocates a run's
 *    LSNs without gaps. So the VCL is the end of the unbroken sequence, and each record's backlink must name
 *    its PG's tail at that point.
 * 5. Inside a span, the log is kept up to the VCL. Its writer reported LSNs that are no CPLs as settled, so a
 *    segment that was not fenced may have coalesced that far, and the writer counted the LAL from there.
 */
import type { Lsn, NodeId, PgIndex } from '../../../src/log/lsn.ts';
import { toLsn } from '../../../src/log/lsn.ts';
import { sameEpoch } from '../../../src/log/epoch.ts';
import { type CommitSpan, isInside } from '../../../src/log/span.ts';
import type { InventoryEntry } from '../../../src/messages/take-over.ts';
import { QuorumSet } from '../../../src/quorum/quorum-set.ts';
import type { ManifestValue, PgConfig } from '../../../src/register/values.ts';
import { admits, headRun } from '../../../src/timeline/visibility.ts';
import { tailsBeforeHead } from '../../cluster/manifests.ts';

/** The report of one fenced segment, whose promise is durable. */
export interface SegmentReport {
  readonly nodeId: NodeId;
  /** True if the segment never held a record above `vdl` that is missing from `entries`. */
  readonly intact: boolean;
  readonly scl: Lsn;
  /** The highest VDL that the segment has received, and the tail(PG, vdl) that came with it. */
  readonly vdl: Lsn;
  readonly tail: Lsn;
  /** All its records above `vdl`, or null while the inventory is still being fetched. */
  readonly entries: readonly InventoryEntry[] | null;
}

export interface PgReports {
  readonly pg: PgIndex;
  readonly segments: readonly SegmentReport[];
}

export type Shortage =
  /** A member set has given fewer than four promises. */
  | { readonly kind: 'promises'; readonly pg: PgIndex; readonly have: number }
  /** A member set has given fewer than three intact inventories. */
  | { readonly kind: 'inventories'; readonly pg: PgIndex; readonly have: number }
  /** A record that must be durable is in no inventory. */
  | { readonly kind: 'missing'; readonly pg: PgIndex | null; readonly detail: string }
  /** Two segments hold different records with the same LSN. Further responses cannot resolve this. */
  | { readonly kind: 'conflict'; readonly pg: PgIndex; readonly detail: string };

export interface DurableLog {
  readonly kind: 'durable';
  /** The LSN up to which the log was already durable: max(head run's first − 1, highest reported VDL). */
  readonly provenLsn: Lsn;
  readonly vcl: Lsn;
  /** The end of the log: a CPL, the head run's start, or an LSN inside a span (invariant 5). */
  readonly vdl: Lsn;
  /** tail(PG, vdl) for each PG, in manifest order. */
  readonly tails: readonly Lsn[];
  /** The newest commit timestamp among the listed records up to `vdl`, or 0 if there is none. */
  readonly lastCommitTimeMicros: number;
  /** False if no inventory lists the commit at `vdl`, because it had already been reported durable. */
  readonly isLastCommitListed: boolean;
  /** For each PG in manifest order, the records in (provenLsn, vdl], ascending. */
  readonly records: readonly (readonly InventoryEntry[])[];
}

export type ComputedLog = DurableLog | { readonly kind: 'shortage'; readonly shortages: readonly Shortage[] };

/**
 * Computes the durable log, or what is missing to decide it. `pgs` has one entry per PG, in manifest order.
 */
export function computeDurable(manifest: ManifestValue, pgs: readonly PgReports[]): ComputedLog {
  const shortages = pgs.flatMap((pg, position) =>
    quorumShortages(QuorumSet.of(manifest.pgs[position] as PgConfig), pg),
  );
  if (shortages.length > 0) return { kind: 'shortage', shortages };

  const beforeHead = toLsn(headRun(manifest.runs).firstLsn - 1);
  const reportedVdl = Math.max(...pgs.flatMap((pg) => pg.segments.map((segment) => segment.vdl)));
  const proven = toLsn(Math.max(beforeHead, reportedVdl));

  const chains = pgs.map((pg, position) =>
    followToProven(manifest, pg, beforeHead, tailsBeforeHead(manifest)[position] as Lsn, proven),
  );
  for (const chain of chains) shortages.push(...chain.shortages);
  if (proven > beforeHead && !chains.some((chain) => chain.tail === proven)) {
    const detail = `the record at the highest reported VDL, ${proven}, is in no inventory`;
    shortages.push({ kind: 'missing', pg: null, detail });
  }
  if (shortages.length > 0) return { kind: 'shortage', shortages };
  return followDense(chains, proven, manifest.span);
}

function quorumShortages(quorum: QuorumSet, { pg, segments }: PgReports): Shortage[] {
  const promised = new Set(segments.map(({ nodeId }) => nodeId));
  const listed = segments.filter((segment) => segment.intact && segment.entries !== null);
  const intact = new Set(listed.map(({ nodeId }) => nodeId));
  const hasPromised = (node: NodeId) => promised.has(node);
  const isIntact = (node: NodeId) => intact.has(node);
  if (!quorum.isWriteQuorum(hasPromised)) return [{ kind: 'promises', pg, have: quorum.least(hasPromised) }];
  if (!quorum.isReadQuorum(isIntact)) return [{ kind: 'inventories', pg, have: quorum.least(isIntact) }];
  return [];
}

/** One PG's part of the log: its tail at the proven LSN, and the records beyond. */
interface PgChain {
  readonly pg: PgIndex;
  readonly tail: Lsn;
  /** The commit timestamp of the newest listed CPL at or below the proven LSN, or 0 if none is listed. */
  readonly lastCommitTimeMicros: number;
  /** True if the record at the proven LSN belongs to this PG and is listed. */
  readonly isProvenListed: boolean;
  /** The records above the proven LSN, ascending. */
  readonly beyond: readonly InventoryEntry[];
  readonly shortages: readonly Shortage[];
}

/**
 * Follows the PG's backlink chain from its best known (LSN, tail) up to the proven LSN. That range is
 * durable, so a gap in it means missing data, not the end of the log. Each PG receives the VDL separately, so
 * this PG's best known point may be below another's.
 */
function followToProven(
  manifest: ManifestValue,
  reports: PgReports,
  beforeHead: Lsn,
  tailBeforeHead: Lsn,
  proven: Lsn,
): PgChain {
  const { pg, segments } = reports;
  const shortages: Shortage[] = [];
  const missing = (detail: string) => shortages.push({ kind: 'missing', pg, detail });

  let known: { readonly lsn: Lsn; readonly tail: Lsn } = { lsn: beforeHead, tail: tailBeforeHead };
  for (const segment of segments) {
    if (segment.vdl > known.lsn) known = { lsn: segment.vdl, tail: segment.tail };
    else if (segment.vdl === known.lsn && segment.vdl > beforeHead && segment.tail !== known.tail) {
      const detail = `${segment.nodeId} has tail ${segment.tail} for VDL ${segment.vdl}, but another segment has tail ${known.tail}`;
      shortages.push({ kind: 'conflict', pg, detail });
    }
  }

  const { records, conflicts } = union(manifest, reports);
  shortages.push(...conflicts);
  let tail = known.tail;
  let lastCommitTimeMicros = 0;
  const beyond: InventoryEntry[] = [];
  for (const record of records) {
    if (record.lsn > proven) beyond.push(record);
    else {
      if (record.lsn > known.lsn) {
        if (record.prevLsn !== tail)
          missing(`record ${record.prevLsn}, the predecessor of ${record.lsn}, is in no inventory`);
        tail = record.lsn;
      }
      if (record.isCpl) lastCommitTimeMicros = Math.max(lastCommitTimeMicros, record.commitTimeMicros);
    }
  }
  if (segments.every((segment) => denies(segment, tail)))
    missing(`no responding segment has durable record ${tail}`);
  const isProvenListed = records.some((record) => record.lsn === proven);
  return { pg, tail, lastCommitTimeMicros, isProvenListed, beyond, shortages };
}

/**
 * Returns true if the segment proves that it lacks the durable record `lsn`. A segment that has received a
 * later VDL proves nothing: it does not list records that low, and may hold this one beyond a gap.
 */
function denies(segment: SegmentReport, lsn: Lsn): boolean {
  if (segment.scl >= lsn || segment.vdl >= lsn) return false;
  return segment.entries?.every((entry) => entry.lsn !== lsn) === true;
}

/**
 * Merges the PG's inventories into one ascending list of the records that the runs admit, without duplicates.
 */
function union(
  manifest: ManifestValue,
  reports: PgReports,
): { readonly records: readonly InventoryEntry[]; readonly conflicts: readonly Shortage[] } {
  const byLsn = new Map<Lsn, InventoryEntry>();
  const conflicts: Shortage[] = [];
  for (const segment of reports.segments) {
    for (const entry of segment.entries ?? []) {
      if (!admits(manifest.runs, entry.lsn, entry.birthEpoch)) continue;
      const known = byLsn.get(entry.lsn);
      if (known === undefined) byLsn.set(entry.lsn, entry);
      else if (!sameRecord(known, entry)) {
        const detail = `${segment.nodeId} has a different record ${entry.lsn} than the other segments`;
        conflicts.push({ kind: 'conflict', pg: reports.pg, detail });
      }
    }
  }
  return { records: [...byLsn.values()].sort((a, b) => a.lsn - b.lsn), conflicts };
}

export function sameRecord(a: InventoryEntry, b: InventoryEntry): boolean {
  return (
    a.lsn === b.lsn &&
    a.checksum === b.checksum &&
    a.prevLsn === b.prevLsn &&
    a.isCpl === b.isCpl &&
    a.commitTimeMicros === b.commitTimeMicros &&
    sameEpoch(a.birthEpoch, b.birthEpoch)
  );
}

/**
 * Follows the unbroken LSN sequence above the proven LSN across all PGs, and cuts it back to its last CPL,
 * unless it ends inside the span.
 */
function followDense(chains: readonly PgChain[], proven: Lsn, span: CommitSpan | undefined): ComputedLog {
  const owners = new Map<number, { readonly position: number; readonly record: InventoryEntry }>();
  for (const [position, chain] of chains.entries()) {
    for (const record of chain.beyond) {
      const other = owners.get(record.lsn);
      if (other !== undefined) {
        const detail = `record ${record.lsn} also exists in PG ${(chains[other.position] as PgChain).pg}`;
        return { kind: 'shortage', shortages: [{ kind: 'conflict', pg: chain.pg, detail }] };
      }
      owners.set(record.lsn, { position, record });
    }
  }

  const tailsAtVcl = chains.map((chain) => chain.tail);
  let vcl: number = proven;
  let vdl = proven;
  for (let next = owners.get(vcl + 1); next !== undefined; next = owners.get(vcl + 1)) {
    const { position, record } = next;
    if (record.prevLsn !== tailsAtVcl[position]) {
      const pg = (chains[position] as PgChain).pg;
      const detail = `record ${record.lsn} follows ${record.prevLsn}, but the PG's preceding tail is ${tailsAtVcl[position]}`;
      return { kind: 'shortage', shortages: [{ kind: 'missing', pg, detail }] };
    }
    tailsAtVcl[position] = record.lsn;
    vcl = record.lsn;
    if (record.isCpl || isInside(span, record.lsn)) vdl = record.lsn;
  }

  const records = chains.map((chain) => chain.beyond.filter((record) => record.lsn <= vdl));
  const stamps = records.flat().map((record) => record.commitTimeMicros);
  return {
    kind: 'durable',
    provenLsn: proven,
    vcl: toLsn(vcl),
    vdl,
    tails: chains.map((chain, position) => records[position]?.at(-1)?.lsn ?? chain.tail),
    lastCommitTimeMicros: maxOf([...chains.map((chain) => chain.lastCommitTimeMicros), ...stamps]),
    isLastCommitListed: vdl > proven || chains.some((chain) => chain.isProvenListed),
    records,
  };
}

/** Works like Math.max, for arrays that are too long for an argument list. */
function maxOf(values: readonly number[]): number {
  return values.reduce((max, value) => Math.max(max, value), 0);
}
