/** What keeps a backup small and quick to restore: when to copy a base, what to merge, what has expired. */
import type { Lsn } from '../log/lsn.ts';
import type { Catalogue } from './catalogue.ts';
import type { BackupLimits } from './limits.ts';
import { type Piece, totalBytes } from './piece.ts';

/** The log since the last base has outgrown it, or could never expire without another. */
export function isBaseDue(catalogue: Catalogue, horizonMicros: number, limits: BackupLimits): boolean {
  const base = catalogue.bases.at(-1);
  if (base === undefined) return false;
  const since = catalogue.pieces.filter(({ kind, to }) => kind !== 'snapshot' && to.lsn > base.to.lsn);
  if (totalBytes(since) > Math.max(base.sizeBytes, limits.minLogBytes)) return true;
  return since.length > 0 && base.to.micros < horizonMicros;
}

/** Groups of logs of one level, each of which begins where the one before it ends. */
export function mergeable({ pieces }: Catalogue, limits: BackupLimits): readonly (readonly Piece[])[] {
  const groups: Piece[][] = [];
  let group: Piece[] = [];
  for (const piece of pieces) {
    const last = group.at(-1);
    if (piece.kind !== 'log' || piece.sizeBytes >= limits.pieceBytes) continue;
    // Two holders have uploaded the same commits.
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
  /** The newest one at or before the horizon: what is kept stands on it. */
  readonly base: Piece;
  readonly expired: readonly Piece[];
  readonly kept: ReadonlySet<Piece>;
}

/** By what is reached through a piece, not by its age. null: no base is as old as the horizon. */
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
