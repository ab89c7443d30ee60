/**
 * Merges two commits that only look like one migration: one has a write of its own or an edited statement, or both
 * create a table on demand. The merge must give plain SQLite's result, or refuse.
 */
import { isDeepStrictEqual } from 'node:util';
import { isTidemarkError } from '../../src/base/errors.ts';
import type { PlainDatabase } from '../support/features/diff/diff-database.ts';
import { Branches, databaseFrom } from '../support/features/diff/plain-merge.ts';
import type { SeededRandom } from '../support/seeded-random.ts';
import type { Verdict } from './verdict.ts';

const JOURNALS = 'CREATE TABLE _sqlx_migrations (version, checksum); CREATE TABLE knex_migrations (name)';
const CHECKSUM = "INSERT INTO _sqlx_migrations VALUES (2, 'c0ffee')";
const WEAK_MARKS = ["INSERT INTO knex_migrations VALUES ('002_prices.js')", 'PRAGMA user_version = 2'];
const CREATIONS = ['CREATE TABLE IF NOT EXISTS event (id)', 'CREATE INDEX IF NOT EXISTS i ON item (price)'];

/** Each changes only the row `id`, or adds one that belongs to it. */
const WRITES: readonly ((id: number, value: number) => string)[] = [
  (id, value) => `INSERT INTO item VALUES (${id * 100 + value}, ${value}, 0)`,
  (id, value) => `UPDATE item SET price = price * ${value} WHERE id = ${id}`,
  (id, value) => `UPDATE item SET views = ${value} WHERE id = ${id}`,
  (id) => `DELETE FROM item WHERE id = ${id}`,
];

const commit = (...statements: string[]): string => ['BEGIN', ...statements, 'COMMIT'].join('; ');
const rowsOf = (database: PlainDatabase) => database.rows('SELECT * FROM item ORDER BY id');

/** Returns null unless the merge is wrong. */
export async function judgeUnequalRuns(random: SeededRandom): Promise<Verdict | null> {
  const kind = random.pick(['beside', 'edited', 'on demand'] as const);
  const isOnDemand = kind === 'on demand';
  // Two new rows without a key have the same rowid, which is a conflict.
  const key = random.pick(['INTEGER PRIMARY KEY', 'INT PRIMARY KEY', ...(isOnDemand ? [] : ['INT'])]);
  const table = `CREATE TABLE IF NOT EXISTS item (id ${key}, price, views)`;
  const isNew = isOnDemand && random.chance(0.5);
  const base = isNew
    ? JOURNALS
    : `${JOURNALS}; ${table}; INSERT INTO item VALUES (1, 5, 0), (2, 6, 0), (3, 7, 0)`;
  const statement = isNew ? WRITES[0]! : random.pick(WRITES);
  const similar = random.chance(0.7) ? statement : random.pick(WRITES);
  const creation = isNew ? table : random.pick(CREATIONS);
  const mark = isOnDemand
    ? creation
    : random.pick(kind === 'beside' ? [CHECKSUM, CHECKSUM, ...WEAK_MARKS] : WEAK_MARKS);
  const ours = commit(mark, statement(1, 2));
  const theirs = {
    beside: commit(mark, statement(1, 2), similar(1 + random.below(2), 3)),
    edited: commit(mark, statement(1, 3)),
    'on demand': commit(mark, similar(2, 3)),
  }[kind];
  const earlier =
    isNew || random.chance(0.2) ? '' : random.pick(WRITES)(isOnDemand ? 3 : 1 + random.below(2), 5);
  const [source, target] = random.chance(0.3)
    ? [`${earlier}; ${theirs}`, ours]
    : [theirs, `${earlier}; ${ours}`];

  const oracle = await databaseFrom(null, [base, earlier, isOnDemand ? ours : '', theirs].join(';'));
  const branches = await Branches.of({ base, source, target });
  try {
    const outcome = await branches.merge().catch((error: unknown) => {
      if (!isTidemarkError(error, 'MERGE_CONFLICT')) throw error;
      // A table that is created on demand is no migration, which only the user can know.
      const isAdvised = isOnDemand && error.nextStep?.includes('--as-is');
      return isAdvised ? branches.merge('abort', false, { asIs: true }) : null;
    });
    if (isDeepStrictEqual(rowsOf(branches.target), rowsOf(oracle))) return null;
    if (!outcome?.applied && !isOnDemand) return null;
    const problem = `${kind}: expected ${rowsOf(oracle).join(' ')}, found ${rowsOf(branches.target).join(' ')}`;
    return {
      kind: 'wrong',
      problems: [problem],
      sql: `${base};\n-- Source\n${source};\n-- Target\n${target};\n`,
    };
  } finally {
    oracle.close();
    branches.close();
  }
}
