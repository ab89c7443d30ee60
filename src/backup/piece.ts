/**
 * A backup is the line of states that a volume showed its clients, one after the other: each commit makes one,
 * and so does each opening and each backtrack. LSNs and stamps both ascend along it. A *piece* is an object
 * that leads from one state to a later one, and its name says all that is needed to find a way:
 *
 *     TO-LSN _ TO-MICROS _ KIND _ LEVEL _ FROM-LSN _ FROM-MICROS _ BYTES _ HASH
 *
 * A piece tells what is true of the volume for ever, whoever uploads it and however late.
 */
import type { Lsn } from '../log/lsn.ts';

export interface State {
  /** Of a commit, or the one before a run's first. */
  readonly lsn: Lsn;
  /** Since when the volume showed it. */
  readonly micros: number;
}

/**
 * - log: every commit in between.
 * - rewind: the pages that a backtrack changed. There is no state in between.
 * - jump: the pages that changed while the log could not be saved. The states in between are lost.
 * - base: all pages; `from` is `to`.
 * - snapshot: all pages of a snapshot that nothing else leads to. It has no place in time: its stamps are 0.
 */
export type PieceKind = 'log' | 'rewind' | 'jump' | 'base' | 'snapshot';

export interface PieceShape {
  readonly kind: PieceKind;
  readonly from: State;
  readonly to: State;
  /** Of a log: how often smaller pieces were merged to make it. */
  readonly level: number;
  /** Of its records or pages, before compression. */
  readonly sizeBytes: number;
}

export interface Piece extends PieceShape {
  readonly name: string;
}

const NAME = /^(\d{16})_(\d+)_(log|rewind|jump|base|snapshot)_(\d+)_(\d+)_(\d+)_(\d+)_[0-9a-f]+$/;

/** So that names sort as their numbers do. */
export function sortable(number: number): string {
  return String(number).padStart(16, '0');
}

/** The name without its hash. */
export function stemOf({ kind, from, to, level, sizeBytes }: PieceShape): string {
  return [sortable(to.lsn), to.micros, kind, level, from.lsn, from.micros, sizeBytes].join('_');
}

/** null: the object is something else. */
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
