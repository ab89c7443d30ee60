/** Finds the shortest sequences of ALTER TABLE statements that turn one list of columns into another. It is pure. */
import { foldName } from '../../../engine/sql/names.ts';
import { keywordOf } from '../../../engine/sql/syntax.ts';
import { definitionOf } from '../../../engine/sql/table-definition.ts';

export interface DefinedColumn {
  readonly name: string;
  /** The type, with the default and the constraints that only ALTER COLUMN can change. */
  readonly type: string;
}

/** A column's positions before and after. One of them is null for an added or a dropped column. */
export type ColumnPair = readonly [before: number | null, after: number | null];

export interface Alterations {
  /** The fewest statements that suffice. */
  readonly statements: number;
  /** What any sequence of that length does to the columns. */
  readonly pairs: readonly ColumnPair[];
}

/** A rename can change the names in these constraints. */
const WITH_NAMES = /^(?:CHECK|REFERENCES)$/;

/** Returns the columns of a CREATE TABLE statement, without the generated ones. */
export function columnsOf(createTable: string): readonly DefinedColumn[] {
  return definitionOf(createTable).columns.flatMap(({ name, tokens, isGenerated }) => {
    if (isGenerated) return [];
    const end = tokens.findIndex((token) => WITH_NAMES.test(keywordOf(token)));
    const type = tokens.slice(1, end < 0 ? undefined : end).map(({ text }) => foldName(text));
    return [{ name, type: type.join(' ') }];
  });
}

/**
 * ALTER TABLE renames, retypes or drops one column, or adds one at the end. The first `fixed` columns are known
 * to have kept their positions.
 */
export function alterations(
  before: readonly DefinedColumn[],
  after: readonly DefinedColumn[],
  fixed = 0,
): Alterations {
  const keep = (old: number, now: number): number => {
    const [a, b] = [before[old], after[now]];
    return a && b ? Number(a.name !== b.name) + Number(a.type !== b.type) : Number.POSITIVE_INFINITY;
  };
  // rest[old][now] is the number of statements that the columns from these positions on need.
  const rest = Array.from({ length: before.length + 1 }, () => new Float32Array(after.length + 1));
  const restOf = (old: number, now: number): number => rest[old]?.[now] ?? Number.POSITIVE_INFINITY;
  const ifKept = (old: number, now: number): number => keep(old, now) + restOf(old + 1, now + 1);
  const ifDropped = (old: number, now: number): number =>
    old < fixed ? Number.POSITIVE_INFINITY : 1 + restOf(old + 1, now);
  for (let old = before.length; old >= 0; old -= 1) {
    const row = rest[old] as Float32Array;
    for (let now = 0; now <= after.length; now += 1)
      row[now] = old === before.length ? after.length - now : Math.min(ifKept(old, now), ifDropped(old, now));
  }

  const pairs: ColumnPair[] = [];
  let reached = new Set([0]);
  for (let old = 0; old < before.length; old += 1) {
    const next = new Set<number>();
    for (const now of reached) {
      if (ifKept(old, now) === restOf(old, now)) {
        pairs.push([old, now]);
        next.add(now + 1);
      }
      if (ifDropped(old, now) === restOf(old, now)) {
        pairs.push([old, null]);
        next.add(now);
      }
    }
    reached = next;
  }
  for (let now = Math.min(...reached); now < after.length; now += 1) pairs.push([null, now]);
  return { statements: restOf(0, 0), pairs };
}

/** Pairs columns of the same name. Each other column may have been renamed to any new name, or dropped. */
export function pairsByName(before: readonly DefinedColumn[], after: readonly DefinedColumn[]): ColumnPair[] {
  const positions = new Map(after.map(({ name }, now) => [foldName(name), now]));
  const kept = before.map(({ name }) => positions.get(foldName(name)));
  const added = [...after.keys()].filter((now) => !kept.includes(now));
  return [
    ...kept.flatMap((now, old) =>
      (now === undefined ? [...added, null] : [now]).map((to): ColumnPair => [old, to]),
    ),
    ...added.map((now): ColumnPair => [null, now]),
  ];
}

/** Returns the pairs that read each column with its old name and a new definition as dropped and added again. */
export function replacements(
  before: readonly DefinedColumn[],
  after: readonly DefinedColumn[],
): ColumnPair[] {
  return before.flatMap(({ name, type }, old): ColumnPair[] => {
    const now = after.findIndex((column) => foldName(column.name) === foldName(name));
    if (now < 0 || after[now]?.type === type) return [];
    return [
      [old, null],
      [null, now],
    ];
  });
}
