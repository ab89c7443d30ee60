/** Lists the steps that change rows, and chooses among them. */
import { weighted } from './applications.ts';
import { compareByAffinity, compareByCollation } from './comparison-steps.ts';
import { keepOnePerValue, updateOrIgnore, upsert } from './conflict-steps.ts';
import { type Expression, randomCondition } from './expressions.ts';
import { guard } from './guard-steps.ts';
import {
  backfill,
  backfillByJoin,
  backfillStamps,
  changeNewDefault,
  computeDefault,
  computeRequired,
  convert,
  deleteDuplicates,
  deleteRows,
  newerCondition,
  type RowContext,
  type RowStep,
  seed,
} from './row-steps.ts';
import type { Table } from './schema.ts';
import { randomTarget } from './steps.ts';
import {
  copyWrittenRows,
  extractLookup,
  type Filling,
  fillNewTable,
  indexJoinedText,
  renameTable,
  seedNewTable,
  storeCounter,
} from './table-steps.ts';

function sometimesCondition({ random }: RowContext, table: Table): Expression | null {
  return random.chance(0.4) ? randomCondition(random, table) : null;
}

function filling(keys: Filling['keys'], drops: Filling['drops']): RowStep {
  return (context, table) =>
    fillNewTable(context, table, { keys, drops, condition: sometimesCondition(context, table) });
}

function matchOnlyNewerRows(context: RowContext, table: Table): string[] | null {
  const condition = newerCondition(context, table);
  if (condition === null) return null;
  const fill = () => fillNewTable(context, table, { keys: 'same', drops: 'nothing', condition });
  return context.random.pick([convert, convert, backfill, deleteRows, fill])(context, table, condition);
}

/** Each step has a weight. Those that suit few schemas have high ones. */
const ROW_STEPS = {
  convert: [5, (context, table) => convert(context, table, sometimesCondition(context, table))],
  backfill: [2, (context, table) => backfill(context, table, null)],
  'partial backfill': [
    3,
    (context, table) => backfill(context, table, randomCondition(context.random, table)),
  ],
  'backfill random ids': [3, (context, table) => backfillStamps(context, table, 'random')],
  'backfill the time': [2, (context, table) => backfillStamps(context, table, 'clock')],
  'backfill by join': [16, backfillByJoin],
  'compute required column': [3, computeRequired],
  'compute default': [3, computeDefault],
  'change new default': [1, changeNewDefault],
  delete: [3, (context, table) => deleteRows(context, table, randomCondition(context.random, table))],
  'delete duplicates': [2, deleteDuplicates],
  'seed old table': [3, seed],
  'seed new table': [3, seedNewTable],
  'fill table': [4, filling('same', 'nothing')],
  'fill table with assigned ids': [1, filling('assigned', 'nothing')],
  'fill table with random ids': [2, filling('random', 'nothing')],
  'move column to table': [3, filling('same', 'column')],
  'replace table': [2, filling('same', 'table')],
  'extract lookup table': [2, extractLookup],
  'copy written rows': [6, copyWrittenRows],
  'index joined text': [60, indexJoinedText],
  'rename table': [3, renameTable],
  'match only newer rows': [9, matchOnlyNewerRows],
  'compare by affinity': [4, compareByAffinity],
  'compare by collation': [10, compareByCollation],
  upsert: [6, upsert],
  'keep one row per value': [2, keepOnePerValue],
  'update or ignore': [4, updateOrIgnore],
  'store counter': [3, storeCounter],
  guard: [6, guard],
} satisfies Record<string, [number, RowStep]>;

export type RowStepName = keyof typeof ROW_STEPS;

export const ROW_STEP_NAMES = Object.keys(ROW_STEPS) as readonly RowStepName[];

/**
 * Later steps could not work with what these leave: keys that differ between runs, triggers on a join, and a
 * COLLATE in a map, which would spread to every value that is computed from it.
 */
const LAST_STEPS: readonly RowStepName[] = [
  'fill table with random ids',
  'index joined text',
  'compare by collation',
];

export function randomRowStep(
  context: RowContext,
  isLast: boolean,
): { name: RowStepName; statements: string[] } {
  const names = ROW_STEP_NAMES.filter((name) => isLast || !LAST_STEPS.includes(name));
  const weights = Object.fromEntries(names.map((name) => [name, ROW_STEPS[name][0]]));
  for (;;) {
    const name = weighted(context.random, weights) as RowStepName;
    const statements = ROW_STEPS[name][1](context, randomTarget(context));
    if (statements !== null) return { name, statements };
  }
}
