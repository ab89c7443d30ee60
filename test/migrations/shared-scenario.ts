/** Varies a scenario for the merge driver: it gets another journal, or both sides run its migration. */
import { JOURNAL_MARK_PREFIX } from '../../src/base/journal-tables.ts';
import type { PlainDatabase } from '../support/features/diff/diff-database.ts';
import type { SeededRandom } from '../support/seeded-random.ts';
import { contentsOf } from './contents.ts';
import { commitsOf, openDatabase, type Scenario } from './scenario.ts';
import type { Schema } from './schema.ts';
import { generateWrites, readRows, rowName, writesSql } from './writes.ts';

export interface MergeScenario extends Scenario {
  /** The tables to pass as `--journal`. */
  readonly journals: readonly string[];
  /** If true, `writes` and `migration` both have the migration, among each side's writes. */
  readonly isShared: boolean;
}

const STEPS = 'CREATE TABLE app_steps (name TEXT PRIMARY KEY, checksum, applied_at)';
const step = (at: number): string => `INSERT INTO app_steps VALUES ('step ${at}', 'sum', random())`;
const OWN_JOURNALS = [
  { table: 'app_steps', create: STEPS, entry: step, isDeclared: true },
  {
    ...{ table: 'app_steps', entry: step },
    create: `${STEPS}; CREATE INDEX ${JOURNAL_MARK_PREFIX}app_steps ON app_steps (name) WHERE 0`,
  },
  {
    table: 'migration_history',
    create: 'CREATE TABLE migration_history (version TEXT PRIMARY KEY, applied_at)',
    entry: (at: number) => `INSERT INTO migration_history VALUES ('1.${at}', random())`,
  },
  {
    table: 'db_version',
    create: 'CREATE TABLE db_version (version, applied_at); INSERT INTO db_version VALUES (0, 0)',
    entry: (at: number) => `UPDATE db_version SET version = ${at + 1}, applied_at = random()`,
  },
];

/** Runs each file in one transaction with an entry of a journal whose name no tool uses. */
export async function withOwnJournal(random: SeededRandom, scenario: MergeScenario): Promise<MergeScenario> {
  const { table, create, entry, isDeclared } = random.pick(OWN_JOURNALS);
  const migration = scenario.files.map(({ statements, foreignKeys }, at) => {
    if (statements[0] === 'VACUUM') return 'VACUUM';
    const script = ['BEGIN', ...statements, entry(at), 'COMMIT'].join(';\n');
    return foreignKeys === 'off'
      ? `PRAGMA foreign_keys = OFF;\n${script};\nPRAGMA foreign_keys = ON`
      : script;
  });
  const varied = await withOracle([...scenario.writes, ...migration], {
    ...{ ...scenario, migration, journal: table, journals: isDeclared ? [table] : [] },
    setup: [...scenario.setup, create],
    base: await after(scenario.base, [create], (database) => database.bytes()),
    volatile: [...scenario.volatile, { table, column: 'applied_at', source: 'clock' }],
  });
  return varied ?? scenario;
}

/** The oracle runs the earlier writes of both sides, then the migration once, and then the later writes. */
export async function withSharedMigration(
  random: SeededRandom,
  scenario: MergeScenario,
): Promise<MergeScenario> {
  const { base, writes, migration } = scenario;
  const more = async (chance: number, schema: Schema, own: string[], all: readonly string[]) =>
    random.chance(chance)
      ? after(base, own, (side) => after(base, all, (oracle) => agreedWrites(random, schema, side, oracle)))
      : [];
  const shared = { ...scenario, isShared: true, writes: [...writes, ...migration] };
  try {
    const early = await more(0.35, scenario.before, [], writes);
    const all = [...writes, ...early, ...migration];
    const late = await more(0.6, scenario.after, [...early, ...migration], all);
    const otherLate = await more(0.4, scenario.after, shared.writes, [...all, ...late]);
    const sides = { migration: [...early, ...migration, ...late], writes: [...shared.writes, ...otherLate] };
    await after(base, sides.migration, () => {});
    return (await withOracle([...all, ...late, ...otherLate], { ...shared, ...sides })) ?? shared;
  } catch (error) {
    if (isViolation(error)) return shared;
    throw error;
  }
}

/** Returns writes that mean the same on one side and in the oracle, because they avoid the rows in which those differ. */
function agreedWrites(
  random: SeededRandom,
  schema: Schema,
  side: PlainDatabase,
  oracle: PlainDatabase,
): string[] {
  const [rows, tables] = [new Set<string>(), new Set<string>()];
  for (const table of schema.tables) {
    const ids = table.columns.map(({ id }) => id);
    const [own = [], others = []] = [side, oracle].map((database) =>
      readRows(database, schema, table, ids).map((row) => JSON.stringify(row)),
    );
    for (const row of [...own, ...others].filter((one) => own.includes(one) !== others.includes(one))) {
      rows.add(rowName(table, JSON.parse(row)));
      tables.add(table.name);
    }
  }
  const writes = generateWrites(random, side, schema, 1 + random.below(3), {
    rows,
    allows: (_, { name, key }) => key !== 'none' || !tables.has(name),
  });
  return commitsOf(random, writesSql(schema, writes));
}

/** Returns null if plain SQLite cannot run the scripts. */
async function withOracle(
  scripts: readonly string[],
  scenario: MergeScenario,
): Promise<MergeScenario | null> {
  try {
    return await after(scenario.base, scripts, (oracle) => {
      const expected = contentsOf(oracle, scenario.volatile);
      return expected.damage.length > 0 ? null : { ...scenario, expected, result: oracle.bytes() };
    });
  } catch (error) {
    if (isViolation(error)) return null;
    throw error;
  }
}

function isViolation(error: unknown): boolean {
  return /constraint failed/.test(String(error));
}

async function after<T>(
  base: Uint8Array,
  scripts: readonly string[],
  read: (database: PlainDatabase) => T | Promise<T>,
): Promise<T> {
  const database = await openDatabase(base);
  try {
    for (const script of scripts) database.run(script);
    return await read(database);
  } finally {
    database.close();
  }
}
