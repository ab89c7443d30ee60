/** Plans backup maintenance: when to take a base copy, which pieces to merge, and which have expired. */
import type { Lsn } from '../log/lsn.ts';
import type { Catalogue } from './catalogue.ts';
import type { BackupLimits } from './limits.ts';
import { type Piece, totalBytes } from './piece.ts';

/** Returns true if the log since the last base has outgrown it, or cannot expire without a newer base. */
export function isBaseDue(catalogue: Catalogue, horizonMicros: number, limits: BackupLimits): boolean {
  const base = catalogue.bases.at(-1);
  if (base === undefined) return false;
  const since = catalogue.pieces.filter(({ kind, to }) => kind !== 'snapshot' && to.lsn > base.to.lsn);
  if (totalBytes(since) > Math.max(base.sizeBytes, limits.minLogBytes)) return true;
  return since.length > 0 && base.to.micros < horizonMicros;
}

/** Returns the groups to merge. Each is a contiguous sequence of log pieces of the same merge level. */
export function mergeable({ pieces }: Catalogue, limits: BackupLimits): readonly (readonly Piece[])[] {
  const groups: Piece[][] = [];
  let group: Piece[] = [];
  for (const piece of pieces) {
    const last = group.at(-1);
    if (piece.kind !== 'log' || piece.sizeBytes >= limits.pieceBytes) continue;
    // Skip a duplicate: two primaries uploaded the same commits.
    if (last !== undefined && piece.to.lsn <= last.to.lsn) continue;
    if (last?.to.lsn !== piece.from.lsn || last.level !== piece.level) group = [];
    group.push(piece);
    if (group.length < limits.mergePieces && totalBytes(group) < limits.pieceBytes) continue;
    groups.push(group);
    group = [];
  }
  return groups;
}

export interface Expiry {
  /** The newest base copy at or before the horizon. The retained history starts from it. */
  readonly base: Piece;
  readonly expired: readonly Piece[];
  readonly kept: ReadonlySet<Piece>;
}

/** Expires pieces by reachability, not by age. Returns null if no base copy is as old as the horizon. */
export function expiryOf(
  catalogue: Catalogue,
  horizonMicros: number,
  snapshots: readonly Lsn[],
): Expiry | null {
  const base = catalogue.bases.findLast(({ to }) => to.micros <= horizonMicros);
  if (base === undefined) return null;
  const kept = new Set(catalogue.neededFrom(base));
  for (const value of snapshots.filter((lsn) => lsn < base.to.lsn))
    for (const piece of catalogue.route({ by: 'lsn', value }) ?? []) kept.add(piece);
  return { base, kept, expired: catalogue.pieces.filter((piece) => !kept.has(piece)) };
}
