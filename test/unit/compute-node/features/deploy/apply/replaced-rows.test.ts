/**
 * Transactions that replace rows or move keys, on the real engine. Green has a column that blue lacks, and the oracle
 * is plain SQLite with that column. `TIDEMARK_FATE_SEEDS` raises the number of random runs.
 */
import { expect, it } from 'vitest';
import { PAGE_SIZE_BYTES } from '../../../../../../src/base/limits.ts';
import { CoreHarness } from '../../../../../support/engine/core-harness.ts';
import { PlainDeployment } from '../../../../../support/features/deploy/plain-deployment.ts';
import { databaseFrom } from '../../../../../support/features/diff/plain-merge.ts';
import { SeededRandom } from '../../../../../support/seeded-random.ts';

const SEEDS = Number(process.env.TIDEMARK_FATE_SEEDS ?? 2);
const IN_ROWID = 't (k INTEGER PRIMARY KEY, v)';
const ROWS = "INSERT INTO t (k, v) VALUES (1, 'a'), (2, 'b'), (3, 'c'), (4, 'c')";
const MARK = "ALTER TABLE t ADD mark DEFAULT 'new'; UPDATE t SET mark = 'was ' || k";
const ALL = 'SELECT k, v, mark FROM t ORDER BY k, v, mark';

async function following(table: string, limits = {}) {
  const blue = await CoreHarness.create({ limits });
  const client = blue.connect();
  blue.run(client, `CREATE TABLE ${table}`, ROWS, 'CREATE TABLE other (x)');
  const oracle = await databaseFrom(blue.volume.replay(), MARK);
  const deployment = new PlainDeployment(blue.volume.replay());
  await deployment.green.commit(MARK);
  await deployment.follow();
  let commits = blue.volume.mtrs.length;
  return {
    blue,
    deployment,
    record: () => blue.core.accept({ kind: 'fates', isOn: true }),
    /** Sends each statement to blue in a batch of its own, and to the oracle. They may fail. */
    write(...statements: readonly string[]): void {
      for (const sql of statements) {
        const error = blue.run(client, sql)[0]?.error ?? null;
        const run = () => oracle.run(sql.replace('CONCURRENT', ''));
        if (error === null) run();
        else expect(run, sql).toThrow(error.message.slice(0, 10));
      }
    },
    async remark(round: number): Promise<void> {
      const sql = `UPDATE t SET mark = '${round} ' || k || v`;
      oracle.run(sql);
      await deployment.green.commit(sql);
    },
    async expectSame(context = ''): Promise<void> {
      for (const { cpl, mtr } of blue.volume.mtrs.slice(commits)) {
        const file = blue.volume.replay(cpl);
        const afterEnd = mtr.changes.filter(({ page }) => page * PAGE_SIZE_BYTES > file.length);
        deployment.blue.append(
          file,
          new Map(afterEnd.map(({ page }) => [page, blue.volume.pageAt(page, cpl).data])),
        );
      }
      commits = blue.volume.mtrs.length;
      await deployment.catchUp();
      expect(await deployment.rows(ALL, 'green'), context).toEqual(
        oracle.rows(ALL).map((row) => row.join('|')),
      );
    },
  };
}

function randomStatement(random: SeededRandom): string {
  const [k, other] = [1 + random.below(5), 1 + random.below(5)];
  const v = `'${random.pick(['a', 'b', 'c'])}'`;
  return random.pick([
    `DELETE FROM t WHERE k = ${k}`,
    `INSERT INTO t (k, v) VALUES (${k}, ${v})`,
    `REPLACE INTO t (k, v) VALUES (${k}, ${v})`,
    `UPDATE t SET v = ${v} WHERE k = ${k}`,
    `UPDATE t SET k = ${other} WHERE k = ${k}`,
    `UPDATE OR REPLACE t SET k = ${other}, v = ${v} WHERE k = ${k}`,
    `UPDATE OR ${random.pick(['FAIL', 'ABORT'])} t SET k = iif(k = ${k}, ${other}, k + 1) WHERE k IN (${k}, ${other})`,
    `REPLACE INTO t (k, v) VALUES (${k}, ${v}), (${other}, abs(-9223372036854775807 - 1))`,
    `SAVEPOINT s${k % 2}`,
    `ROLLBACK TO s${k % 2}`,
    `RELEASE s${k % 2}`,
  ]);
}

it.each([
  IN_ROWID,
  't (k TEXT PRIMARY KEY, v)',
  't (g AS (v || 1), v, k REAL, PRIMARY KEY (k DESC)) WITHOUT ROWID',
  't (v, k TEXT COLLATE NOCASE, PRIMARY KEY (k, v)) WITHOUT ROWID',
  't (k, v)',
])('keeps data with its row through random transactions on %s', async (table) => {
  const { record, write, expectSame, remark } = await following(table);
  record();
  const random = new SeededRandom(1);
  for (let round = 0; round < 10 * SEEDS; round += 1) {
    const statements = Array.from({ length: 1 + random.below(6) }, () => randomStatement(random));
    const end = random.chance(0.1) ? 'ROLLBACK' : 'COMMIT';
    write(random.pick(['BEGIN', 'BEGIN CONCURRENT']), ...statements, end);
    await expectSame(statements.join('; '));
    // Without new marks, soon no row would have data that it could lose.
    await remark(round);
  }
});

it.each([
  ['a rowid is reused', ['DELETE FROM t WHERE k = 4', "INSERT INTO t (v) VALUES ('eve')"]],
  ['a row is replaced by an equal one', ["REPLACE INTO t (k, v) VALUES (2, 'b')"]],
  ['equal values get another key', ['DELETE FROM t WHERE k = 1', "INSERT INTO t (k, v) VALUES (9, 'a')"]],
  ['equal rows swap their keys', ['UPDATE t SET k = -k WHERE k > 2', 'UPDATE t SET k = 7 + k WHERE k < 0']],
  ['an upsert updates a row', ["INSERT INTO t (k, v) VALUES (2, 'x') ON CONFLICT DO UPDATE SET v = 'y'"]],
  ['a replacement is undone', ['SAVEPOINT a', 'REPLACE INTO t (k) VALUES (1)', 'ROLLBACK TO a']],
  ['a replacement fails', ["REPLACE INTO t (k) VALUES (1), ('text')"]],
  [
    'a replacement stays although its statement fails',
    ['UPDATE OR FAIL t SET k = iif(k = 1, 9, 4)', 'INSERT INTO t (k) VALUES (1)'],
  ],
])('tells new rows from old ones when %s', async (_, statements) => {
  const { record, write, expectSame } = await following(IN_ROWID);
  record();
  write('BEGIN', ...statements, 'COMMIT');
  await expectSame();
});

it('sees the rows of a DELETE that was prepared before the deployment began', async () => {
  const { record, write, expectSame } = await following(IN_ROWID);
  write('BEGIN', 'DELETE FROM t', 'ROLLBACK');
  record();
  write('BEGIN', 'DELETE FROM t', ROWS, 'COMMIT');
  await expectSame();
});

it('records a concurrent transaction that is replayed', async () => {
  const { blue, record, write, expectSame } = await following(IN_ROWID);
  record();
  write(
    'BEGIN CONCURRENT',
    "REPLACE INTO t (k, v) VALUES (1, 'x')",
    "UPDATE t SET k = 9, v = 'y' WHERE k = 2",
  );
  blue.run(blue.connect(), 'INSERT INTO other VALUES (1)');
  write('COMMIT');
  expect(blue.core.statistics.replays).toBe(1);
  await expectSame();
});

it('records a large commit, whose fates take several pages', async () => {
  const { blue, record, write, expectSame, remark } = await following(IN_ROWID, {
    transactionMemoryBytes: 4 * PAGE_SIZE_BYTES,
  });
  record();
  const fill = (v: string) =>
    `WITH n(k) AS (SELECT 1 UNION ALL SELECT k + 1 FROM n WHERE k < 600) REPLACE INTO t (k, v) SELECT k, printf('%.99c', '${v}') FROM n`;
  write(fill('x'));
  await expectSame();
  await remark(0);
  write(fill('y'));
  expect(blue.largeCommits).toBe(2);
  await expectSame();
});

const PURGE = [
  'WITH n(k) AS (SELECT 10 UNION ALL SELECT k + 1 FROM n WHERE k < 280000) INSERT INTO t (k) SELECT k FROM n',
  'DELETE FROM t WHERE k >= 10',
];

it.each([
  ['began before the deployment', ['BEGIN', "REPLACE INTO t (k, v) VALUES (1, 'x')"], ['COMMIT']],
  ['has too many fates', [], ['BEGIN', ...PURGE, "REPLACE INTO t (k, v) VALUES (1, 'x')", 'COMMIT']],
])('halts at a transaction that %s, if green has data to inherit', async (_, before, after) => {
  const { deployment, record, write, expectSame } = await following(IN_ROWID);
  write(...before);
  record();
  write(...after);
  await expect(expectSame()).rejects.toThrow(/would inherit data that only 'standby' has/);
  await deployment.green.commit("UPDATE t SET mark = 'new'");
  await deployment.catchUp();
});

it('halts if commits that count as one may have replaced a row to which only green refers', async () => {
  const deployment = await PlainDeployment.create(
    `CREATE TABLE ${IN_ROWID}; ${ROWS}`,
    'CREATE TABLE roles (k REFERENCES t ON DELETE CASCADE); INSERT INTO roles VALUES (4)',
  );
  await deployment.follow({ own: ['roles'] });
  await deployment.write(
    'ALTER TABLE t ADD x',
    'DELETE FROM t WHERE k = 4',
    "INSERT INTO t (v) VALUES ('eve')",
    'ALTER TABLE t DROP x',
  );
  await expect(deployment.catchUp()).rejects.toThrow(/would inherit/);
});
