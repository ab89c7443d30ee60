/**
 * Generates a scenario from a seed: a database, a migration on one side, and writes on the other. The oracle is
 * plain SQLite, which applies the writes and then the migration.
 *
 * Invariants
 * 1. The oracle can run every scenario, and ends with a sound database. Other candidates are discarded.
 * 2. No step computes values from rows that only the other side has, except to copy or index them.
 * 3. The rows that the migrating side writes do not conflict with the other side's.
 */
import type { PlainDatabase } from '../support/diff-database.ts';
import { databaseFrom } from '../support/plain-merge.ts';
import { SeededRandom } from '../support/seeded-random.ts';
import { randomSchema, weighted } from './applications.ts';
import { type Contents, contentsOf } from './contents.ts';
import { createFeatureSql, hasVirtualTable } from './features.ts';
import { JOURNALS } from './journals.ts';
import { columnOf, createTableSql, type Schema, type Table, tableOf, typeAndConstraints } from './schema.ts';
import { addColumn, randomStep, randomTarget, stepContext, type StepName } from './steps.ts';
import {
  type Avoided,
  fillNewColumns,
  fillTable,
  generateWrites,
  readRows,
  rowName,
  type Write,
  writesSql,
} from './writes.ts';

/** Each script in a scenario makes one commit, and expects and leaves `PRAGMA foreign_keys = ON`. */
export interface Scenario {
  readonly seed: number;
  /** The schemas before and after the migration. */
  readonly before: Schema;
  readonly after: Schema;
  /** The scripts that make the base from an empty database, and the file that results. */
  readonly setup: readonly string[];
  readonly base: Uint8Array;
  readonly steps: readonly StepName[];
  /** The scripts of the migrating side. */
  readonly migration: readonly string[];
  /** The scripts of the other side, which has the old schema. */
  readonly writes: readonly string[];
  /** The migration tool's table, if there is one. */
  readonly journal: string | null;
  /** The oracle's file after the writes and the migration, and its contents. */
  readonly result: Uint8Array;
  readonly expected: Contents;
}

export interface ScenarioOptions {
  /** The chance that the migrating side also writes rows. */
  readonly ownWritesChance: number;
}

/** What became of a column of the old schema. */
export interface ColumnFate {
  readonly table: string;
  readonly column: string;
  /** Its name after the migration, or null if it was dropped. */
  readonly newName: string | null;
}

/** Far more than any seed needs, so reaching it means that the generator is broken. */
const MAX_CANDIDATES = 20;

export async function generateScenario(seed: number, options: ScenarioOptions): Promise<Scenario> {
  const random = new SeededRandom(seed);
  for (let left = MAX_CANDIDATES; left > 0; left -= 1) {
    const databases = [await openDatabase(null)];
    try {
      const { before, setup } = generateBase(random, databases[0]!);
      const base = databases[0]!.bytes();
      databases.push(await openDatabase(base));
      const [migrating, oracle] = databases as [PlainDatabase, PlainDatabase];
      const writes = generateWrites(random, oracle, before, 2 + random.below(9));
      const changes = changesBetween(before, migrating, oracle, writes);
      const migration = generateMigration(random, migrating, before, changes, options);
      if (migration === null || writes.length === 0) continue;
      for (const script of migration.migration) oracle.run(script);
      const expected = contentsOf(oracle);
      if (expected.damage.length > 0) throw new Error(`the oracle is damaged: ${expected.damage}`);
      return {
        ...{ seed, before, setup, base, ...migration, expected, result: oracle.bytes() },
        writes: commitsOf(random, writesSql(before, writes)),
        journal: JOURNALS[before.tool]?.table ?? null,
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

/** Opens a copy of `bytes` in plain SQLite, with foreign keys on. */
export function openDatabase(bytes: Uint8Array | null): Promise<PlainDatabase> {
  return databaseFrom(bytes, 'PRAGMA foreign_keys = ON');
}

/** Returns the fate of every column in the tables that the migration keeps. */
export function columnFates({ before, after }: Scenario): ColumnFate[] {
  return before.tables.flatMap(({ name, columns }) => {
    const table = tableOf(after, name);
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

function transaction(statements: readonly string[]): string {
  return (statements.length === 1 ? statements : ['BEGIN', ...statements, 'COMMIT']).join(';\n');
}

function generateBase(random: SeededRandom, database: PlainDatabase): { before: Schema; setup: string[] } {
  const schema = randomSchema(random);
  const journal = JOURNALS[schema.tool];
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
  return { before: schema, setup: [...pragmas, transaction([...statements, ...earlier])] };
}

interface Changes {
  readonly tables: ReadonlySet<string>;
  readonly rows: ReadonlySet<string>;
}

/** Returns what `writes` changed, directly or through foreign keys. */
function changesBetween(
  schema: Schema,
  a: PlainDatabase,
  b: PlainDatabase,
  writes: readonly Write[],
): Changes {
  const tables = new Set(writes.map(({ table }) => table));
  const rows = new Set(writes.map(({ table, row }) => rowName(tableOf(schema, table)!, row)));
  for (const table of schema.tables) {
    const ids = table.columns
      .filter(({ id, parent }) => parent || table.identity.includes(id))
      .map(({ id }) => id);
    const kept = new Set(readRows(b, schema, table, ids).map((row) => JSON.stringify(row)));
    for (const row of readRows(a, schema, table, ids)) {
      if (kept.has(JSON.stringify(row))) continue;
      tables.add(table.name);
      rows.add(rowName(table, row));
    }
  }
  return { tables, rows };
}

/** Avoids the other side's rows, and the conflicts that docs/differences.md lists for special tables. */
function avoiding(before: Schema, schema: Schema, { tables, rows }: Changes): Avoided {
  const audited = before.features.filter(({ kind }) => kind === 'audit').map(({ table }) => table);
  const isIndexed = ({ name, module }: Table): boolean =>
    module !== undefined ||
    [...before.features, ...schema.features].some(
      (feature) => feature.table === name && hasVirtualTable(feature),
    );
  return {
    rows,
    allows: (kind, table) => {
      if (audited.includes(table.name) && audited.some((name) => tables.has(name))) return false;
      return !tables.has(table.name) || !(isIndexed(table) || (table.key === 'none' && kind === 'insert'));
    },
  };
}

/** Generates a migration and applies it to `database`. Returns null if it cannot be told from another one. */
function generateMigration(
  random: SeededRandom,
  database: PlainDatabase,
  before: Schema,
  changes: Changes,
  { ownWritesChance }: ScenarioOptions,
): Pick<Scenario, 'after' | 'steps' | 'migration'> | null {
  const schema = structuredClone(before);
  const context = stepContext(random, schema, changes.tables);
  const hasOwnWrites = random.chance(ownWritesChance);
  const oldTables = (hasOwnWrites ? before.tables : []).map((table) => {
    const ids = table.columns.map(({ id }) => id);
    return { table, oldRows: readRows(database, before, table, ids) };
  });
  const groups: string[][] = [];
  const write = (): void => {
    if (!hasOwnWrites) return;
    const avoided = avoiding(before, schema, changes);
    const writes = [
      ...oldTables.flatMap((old) => fillNewColumns(random, database, schema, old, avoided)),
      ...generateWrites(random, database, schema, random.pick([0, 0, 2, 4]), avoided),
    ];
    if (writes.length > 0) groups.push(writesSql(schema, writes));
  };
  const steps: StepName[] = [];
  const schemas = [before];
  write();
  for (let left = 1 + random.below(3); left > 0; left -= 1) {
    const { name, statements } = randomStep(context);
    database.run(withoutForeignKeys(statements.join(';')));
    steps.push(name);
    groups.push(statements);
    schemas.push(structuredClone(schema));
    write();
  }
  const journal = JOURNALS[schema.tool];
  if (journal !== null) groups.push([journal.create, journal.entry(random)]);
  const unit = weighted(random, { statement: 1, step: 1, migration: 1 });
  const isHidden = schemas.some((a, at) => schemas.slice(at + 1).some((b) => hidesReplacement(a, b)));
  if (isHidden && unit !== 'statement') return null;
  const commits =
    unit === 'statement' ? groups.flat().map((one) => [one]) : unit === 'step' ? groups : joined(groups);
  return {
    after: schema,
    steps,
    migration: commits.map((commit) => withoutForeignKeys(transaction(commit))),
  };
}

function withoutForeignKeys(script: string): string {
  return /^DROP TABLE|;\s*DROP TABLE/.test(script)
    ? `PRAGMA foreign_keys = OFF;\n${script};\nPRAGMA foreign_keys = ON`
    : script;
}

/** Joins groups of statements, except that VACUUM cannot be part of a transaction. */
function joined(groups: readonly string[][]): string[][] {
  const commits: string[][] = [[]];
  for (const group of groups) {
    if (group[0] === 'VACUUM') commits.push(group, []);
    else commits.at(-1)!.push(...group);
  }
  return commits.filter((commit) => commit.length > 0);
}

/**
 * Tells whether a column of `b` has the name, definition and place of another column of `a`. Within one commit,
 * that leaves the same database as an UPDATE of the column, so it is a backfill.
 */
function hidesReplacement(a: Schema, b: Schema): boolean {
  return a.tables.some(({ name, columns: old }) => {
    const current = tableOf(b, name)?.columns ?? [];
    const shared = (columns: typeof old, others: typeof old) =>
      columns.filter((column) => others.some((other) => other.name === column.name));
    const successors = shared(current, old);
    return shared(old, current).some((column, at) => {
      const successor = successors[at]!;
      const isAlike =
        successor.name === column.name && typeAndConstraints(successor) === typeAndConstraints(column);
      return isAlike && successor.id !== column.id;
    });
  });
}
