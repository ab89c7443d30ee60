/**
 * Generates a scenario from a seed: a database, a migration on one side, and writes on the other. The oracle is
 * plain SQLite, which applies the writes and then the migration.
 *
 * Invariants
 * 1. The oracle can run every scenario unless it `violatesGuard`, and ends with a sound database. Other candidates
 *    are discarded.
 * 2. Unless the scenario `changesRows`, no step computes values from rows that only the other side has, except to
 *    copy or index them.
 * 3. The rows that the migrating side writes do not conflict with the other side's.
 */
import type { PlainDatabase } from '../support/features/diff/diff-database.ts';
import { databaseFrom } from '../support/features/diff/plain-merge.ts';
import { SeededRandom } from '../support/seeded-random.ts';
import { randomSchema, weighted } from './applications.ts';
import { type Contents, contentsOf } from './contents.ts';
import { createFeatureSql } from './features.ts';
import { GUARD } from './guard-steps.ts';
import { JOURNALS, type Journal } from './journals.ts';
import { generateMigration, type Migration, transaction } from './migration.ts';
import { columnOf, createTableSql, type Schema, tableOf } from './schema.ts';
import { addColumn, randomTarget, stepContext } from './steps.ts';
import { fillTable, generateReplacement, generateWrites, writesSql } from './writes.ts';

/** Each script in a scenario makes one commit, and expects and leaves `PRAGMA foreign_keys = ON`. */
export interface Scenario extends Migration {
  readonly seed: number;
  /** The schema before the migration. */
  readonly before: Schema;
  /** The scripts that make the base from an empty database, and the file that results. */
  readonly setup: readonly string[];
  readonly base: Uint8Array;
  /** The scripts of the other side, which has the old schema. */
  readonly writes: readonly string[];
  /** True if one of those scripts replaces a row by another. */
  readonly replacesRows: boolean;
  /** True if the writes make a guard of the migration fail. `result` and `expected` then have only the writes. */
  readonly violatesGuard: boolean;
  /** The migration tool's table, if there is one. */
  readonly journal: string | null;
  /** The oracle's file after the writes and the migration, and its `contentsOf(oracle, volatile)`. */
  readonly result: Uint8Array;
  readonly expected: Contents;
}

export interface ScenarioOptions {
  /** The chance that the migrating side also writes rows. */
  readonly ownWritesChance: number;
  /** The chance that steps of the migration change rows. The default is 0. */
  readonly rowChangesChance?: number;
  /** The chance that the other side replaces rows within a transaction. The default is 0. */
  readonly replacementsChance?: number;
  /** Allows scenarios that violate a guard, for a driver of a command that has the SQL and must then fail. */
  readonly mayViolateGuards?: boolean;
  /** Leaves the tool's table out of the base and the migration, for a driver that writes a real one. */
  readonly omitsJournal?: boolean;
}

/** What became of a column of the old schema. */
export interface ColumnFate {
  /** The table's old name. */
  readonly table: string;
  readonly column: string;
  /** Its name after the migration, or null if it was dropped. */
  readonly newName: string | null;
}

/** Far more than any seed needs, so reaching it means that the generator is broken. */
const MAX_CANDIDATES = 20;

export async function generateScenario(seed: number, options: ScenarioOptions): Promise<Scenario> {
  const random = new SeededRandom(seed);
  // These choices have their own numbers, so a seed that makes neither has the same scenario as without them.
  const choices = new SeededRandom(-seed);
  const changesRows = choices.chance(options.rowChangesChance ?? 0);
  const replacements = choices.chance(options.replacementsChance ?? 0) ? 1 + choices.below(3) : 0;
  for (let left = MAX_CANDIDATES; left > 0; left -= 1) {
    const databases = [await openDatabase(null)];
    try {
      const { before, setup, journal } = generateBase(random, databases[0]!, options);
      const base = databases[0]!.bytes();
      databases.push(await openDatabase(base));
      let [migrating, oracle] = databases as [PlainDatabase, PlainDatabase];
      const single = generateWrites(random, oracle, before, 2 + random.below(9));
      const replaced = Array.from({ length: replacements }, () =>
        generateReplacement(random, oracle, before),
      ).filter((writes) => writes.length > 0);
      const sides = { before, migrating, written: oracle, writes: [...single, ...replaced.flat()] };
      const migration = generateMigration(random, sides, { ...options, changesRows, journal });
      if (migration === null || single.length === 0) continue;
      if (changesRows) databases.push(await openDatabase(base));
      const written = oracle.bytes();
      const [outcome, onBase = 'done'] = databases.slice(1).map((database) => migrate(database, migration));
      const violatesGuard = outcome === 'violates a guard' && options.mayViolateGuards === true;
      if (onBase !== 'done' || (outcome !== 'done' && !violatesGuard)) continue;
      if (violatesGuard) {
        oracle = await openDatabase(written);
        databases.push(oracle);
      }
      const expected = contentsOf(oracle, migration.volatile);
      if (expected.damage.length > 0) throw new Error(`the oracle is damaged: ${expected.damage}`);
      return {
        ...{ seed, before, setup, base, ...migration, violatesGuard, expected, result: oracle.bytes() },
        writes: [
          ...commitsOf(random, writesSql(before, single)),
          ...replaced.map((writes) => transaction(writesSql(before, writes))),
        ],
        replacesRows: replaced.length > 0,
        journal: journal?.table ?? null,
      };
    } catch (error) {
      if (!/constraint failed/.test(String(error)))
        throw new Error(`seed ${seed}: ${error}`, { cause: error });
    } finally {
      for (const database of databases) database.close();
    }
  }
  throw new Error(`seed ${seed} gave no scenario that plain SQLite can run`);
}

/** Runs the migration. A script that changes rows with foreign keys off may violate one. */
function migrate(
  database: PlainDatabase,
  { migration, changesRows }: Migration,
): 'done' | 'violates a foreign key' | 'violates a guard' {
  for (const script of migration) {
    try {
      database.run(script);
    } catch (error) {
      if (String(error).includes(GUARD)) return 'violates a guard';
      throw error;
    }
    const isChecked = changesRows && script.startsWith('PRAGMA foreign_keys') && script.includes('BEGIN');
    if (isChecked && database.rows('PRAGMA foreign_key_check').length > 0) return 'violates a foreign key';
  }
  return 'done';
}

/** Opens a copy of `bytes` in plain SQLite, with foreign keys on. */
export function openDatabase(bytes: Uint8Array | null): Promise<PlainDatabase> {
  return databaseFrom(bytes, 'PRAGMA foreign_keys = ON');
}

/** Returns the fate of every column in the tables that the migration keeps. */
export function columnFates({ before, after, renamedTables }: Scenario): ColumnFate[] {
  return before.tables.flatMap(({ name, columns }) => {
    const table = tableOf(after, renamedTables.find(({ from }) => from === name)?.to ?? name);
    if (table === undefined) return [];
    return columns.map(({ id, name: column }) => ({
      table: name,
      column,
      newName: columnOf(table, id)?.name ?? null,
    }));
  });
}

/** Returns the SQL that repeats a scenario. Run from top to bottom, it gives the oracle's result. */
export function scenarioSql({ setup, writes, migration, steps }: Scenario): string {
  const section = (title: string, scripts: readonly string[]): string =>
    `-- ${title}\n${scripts.map((script) => `${script};\n`).join('')}`;
  return [
    section('The base', ['PRAGMA foreign_keys = ON', ...setup]),
    section('The writing side', writes),
    section(`The migrating side: ${steps.join(', ')}`, migration),
  ].join('');
}

/** Groups statements into scripts of one commit each. */
export function commitsOf(random: SeededRandom, statements: readonly string[]): string[] {
  const rest = [...statements];
  const scripts: string[] = [];
  while (rest.length > 0) scripts.push(transaction(rest.splice(0, random.pick([1, 1, 2, 5]))));
  return scripts;
}

function generateBase(
  random: SeededRandom,
  database: PlainDatabase,
  { omitsJournal }: ScenarioOptions,
): { before: Schema; setup: string[]; journal: Journal | null } {
  const schema = randomSchema(random);
  const journal = omitsJournal ? null : JOURNALS[schema.tool];
  const pragmas = random.chance(0.08) ? ['PRAGMA auto_vacuum = FULL'] : [];
  const statements = [
    ...schema.tables.map((table) => createTableSql(schema, table)),
    ...schema.features.flatMap((feature) => createFeatureSql(schema, feature)),
    ...(journal !== null && random.chance(0.7) ? [journal.create, journal.entry(random)] : []),
  ];
  database.run([...pragmas, 'BEGIN', ...statements].join(';'));
  for (const table of schema.tables) {
    const count = Number(weighted(random, { 0: 2, 1: 1, 4: 6, 9: 9, 90: 1 }));
    statements.push(...writesSql(schema, fillTable(random, database, schema, table, count)));
  }
  // Rows that predate a column do not store its value.
  const context = stepContext(random, schema, new Set());
  const earlier = random.chance(0.2) ? addColumn(context, randomTarget(context)) : [];
  database.run([...earlier, 'COMMIT'].join(';'));
  return { before: schema, journal, setup: [...pragmas, transaction([...statements, ...earlier])] };
}
