/**
 * A backup is the sequence of states that a volume showed its clients. Every commit, opening and backtrack
 * creates a state, and both LSNs and timestamps ascend along the sequence. A *piece* is an object that leads
 * from one state to a later one. Its name holds everything needed to plan a restore:
 *
 *     TO-LSN _ TO-MICROS _ KIND _ LEVEL _ FROM-LSN _ FROM-MICROS _ BYTES _ HASH
 *
 * A piece records immutable history, so it is valid no matter which node uploads it, or how late.
 */
import type { Lsn } from '../log/lsn.ts';

export interface State {
  /** The LSN of a commit, or a run's first LSN − 1. */
  readonly lsn: Lsn;
  /** The time from which the volume showed this state. */
  readonly micros: number;
}

/**
 * - log: every commit between the two states.
 * - rewind: the pages that a backtrack or one large commit changed. There is no state in between.
 * - jump: the pages that changed while the log could not be saved. The states in between are lost.
 * - base: all pages; `from` equals `to`.
 * - snapshot: all pages of a snapshot that no other piece leads to. It has no time, so its timestamps are 0.
 */
export type PieceKind = 'log' | 'rewind' | 'jump' | 'base' | 'snapshot';

export interface PieceShape {
  readonly kind: PieceKind;
  readonly from: State;
  readonly to: State;
  /** The number of merge rounds that produced this log piece. */
  readonly level: number;
  /** The uncompressed size of the piece's records or pages. */
  readonly sizeBytes: number;
}

export interface Piece extends PieceShape {
  readonly name: string;
}

const NAME = /^(\d{16})_(\d+)_(log|rewind|jump|base|snapshot)_(\d+)_(\d+)_(\d+)_(\d+)_[0-9a-f]+$/;

/** Pads a number with zeros so that names sort in numeric order. */
export function sortable(number: number): string {
  return String(number).padStart(16, '0');
}

/** The name without its hash. */
export function stemOf({ kind, from, to, level, sizeBytes }: PieceShape): string {
  return [sortable(to.lsn), to.micros, kind, level, from.lsn, from.micros, sizeBytes].join('_');
}

/** Parses an object name. Returns null if the object is not a piece. */
export function parsePiece(name: string): Piece | null {
  const match = NAME.exec(name);
  if (match === null) return null;
  const [, toLsn, toMicros, kind, level, fromLsn, fromMicros, sizeBytes] = match;
  return {
    name,
    kind: kind as PieceKind,
    from: { lsn: Number(fromLsn) as Lsn, micros: Number(fromMicros) },
    to: { lsn: Number(toLsn) as Lsn, micros: Number(toMicros) },
    level: Number(level),
    sizeBytes: Number(sizeBytes),
  };
}

export function totalBytes(sized: readonly { readonly sizeBytes: number }[]): number {
  return sized.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
}
