/** Undo, merges, row restores and change streams on a real compute node, whose storage nodes are in memory. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { undoText } from '../../../../../cli/reports/differences-report.ts';
import { PLAIN } from '../../../../../cli/terminal/style.ts';
import { applyPending } from '../../../../../client/migrate/apply-pending.ts';
import type { SqlConnection } from '../../../../../client/migrate/connection.ts';
import { readFolder } from '../../../../../client/migrate/folder.ts';
import { stepOf } from '../../../../../compute-node/features/diff/engine-side.ts';
import { type MergeRequest, merge } from '../../../../../compute-node/features/diff/merge/merge.ts';
import { type UndoRequest, undo } from '../../../../../compute-node/features/diff/merge/undo.ts';
import { tableFollower } from '../../../../../compute-node/features/diff/migration/follow-table.ts';
import { ComputeNode } from '../../../../../compute-node/node.ts';
import { DIFF_ROUTES, type MergeJson } from '../../../../../compute-node/server/admin/diff.ts';
import { silentLogger } from '../../../../../src/adapters/logger.ts';
import type { Lsn } from '../../../../../src/log/lsn.ts';
import { testLimits } from '../../../../support/engine/core-harness.ts';
import { engineWorkerUrl } from '../../../../support/engine/engine-worker.ts';
import { folderWith } from '../../../../support/features/migration-folder.ts';
import { MemoryTransport } from '../../../../support/log/writer-memory-transport.ts';
import { sql } from '../../../../support/processes/in-process-cluster.ts';
import { TEST_NODES } from '../../../../support/storage/storage-cluster.ts';

const TABLE = "CREATE TABLE t (id INTEGER PRIMARY KEY, v); INSERT INTO t VALUES (1, 'a'), (2, 'b')";
const JOURNAL = 'CREATE TABLE IF NOT EXISTS _tidemark_migrations (name PRIMARY KEY, checksum, applied_at)';
const DEFAULTS = { policy: 'abort', dryRun: false } as const;
let node: ComputeNode;
let count = 0;

beforeAll(async () => {
  const { clients } = new MemoryTransport(TEST_NODES);
  node = await ComputeNode.open({
    ...{ computeId: 'here', advertiseUrl: 'http://here', nodes: TEST_NODES, logger: silentLogger },
    ...{ workerUrl: engineWorkerUrl, engineLimits: testLimits, commitTimeoutMs: 60_000 },
    ...{ maxOpenVolumes: 128, pgPages: 100, windowMs: 3_600_000 },
    connect: ({ nodeId }) => clients.get(nodeId)!,
  });
});
afterAll(() => node.close());

/** Returns the LSN of the script's last commit. */
async function run(volume: string, script: string): Promise<Lsn> {
  const connection = await (await node.volume(volume)).engine.connect({ readonly: false });
  return (await connection.runScript(script, { consistency: 'strong' }).finally(() => connection.close()))
    .lsn;
}

async function create(script = TABLE): Promise<string> {
  const name = `volume-${count++}`;
  await node.createVolume(name);
  await run(name, script);
  return name;
}

async function clone(name: string): Promise<string> {
  const made = `volume-${count++}`;
  await node.timelines.clone({ name, pointInTime: null }, made);
  return made;
}

const migration = (statements: string, name = 'one'): string =>
  `BEGIN; ${JOURNAL}; ${statements}; INSERT INTO _tidemark_migrations VALUES ('${name}', 'sum', random()); COMMIT`;
const rows = async (volume: string, table = 't'): Promise<string> =>
  (await sql(node, volume, `SELECT * FROM ${table} ORDER BY 1`)).map((row) => row.join('')).join(' ');
const undone = (volume: string, lsn: number | null, options: Partial<UndoRequest> = {}) =>
  undo(node.differences, { volume, lsn: lsn!, ...DEFAULTS, ...options });
const merged = (from: string, into: string, options: Partial<MergeRequest> = {}) =>
  merge(node.differences, { from, into, base: null, ...DEFAULTS, ...options });

describe('an undo', () => {
  it('reverts one commit or a range, keeps the later ones, and can be undone', async () => {
    const main = await create();
    const first = await run(main, 'DELETE FROM t WHERE id = 1');
    const second = await run(main, "UPDATE t SET v = 'x'");
    await run(main, "CREATE INDEX i ON t (v); CREATE TABLE other (a); INSERT INTO t VALUES (3, 'c')");
    expect(await undone(main, first, { dryRun: true })).toMatchObject({
      applied: false,
      tables: [{ inserts: 1 }],
    });
    const { lsn } = await undone(main, first);
    expect(await rows(main)).toBe('1a 2x 3c');
    await undone(main, lsn);
    expect(await rows(main)).toBe('2x 3c');
    await undone(main, second, { firstLsn: first });
    expect(await rows(main)).toBe('1a 2b 3c');
  });

  it('names the rows that have changed again, and a policy that undoes the rest', async () => {
    const volume = await create();
    const lsn = await run(volume, 'DELETE FROM t');
    await run(volume, "INSERT INTO t VALUES (2, 'new')");
    const client = { grants: [{ volumes: '*', role: 'admin' }] };
    const call = { node, client, signal: new AbortController().signal, body: { volume, lsn, ...DEFAULTS } };
    const response = (await DIFF_ROUTES['POST /-/undo'].handle(call as never)) as MergeJson;
    expect(undoText(response, volume, false, PLAIN)).toMatch(
      /t id 2 {2}has a new row with that key: v 'new' now, 'b' before the commit\nNothing was undone.*\n.*--policy ours/,
    );
    await undone(volume, lsn, { policy: 'ours' });
    expect(await rows(volume)).toBe('1a 2new');
  });

  it.each([
    ['id INTEGER PRIMARY KEY, v', 'id', ''],
    ['id, v', 'id', ''],
    ['id TEXT PRIMARY KEY, v', 'NULL', ''],
    ['id, v', 'id', 'VACUUM'],
  ])('changes nothing when it is repeated (%s; %s; %s)', async (columns, key, later) => {
    const main = await create(`${TABLE}; CREATE TABLE u (${columns}); INSERT INTO u SELECT ${key}, v FROM t`);
    const lsn = await run(main, "DELETE FROM u WHERE v = 'a'");
    await run(main, later);
    expect(await undone(main, lsn)).not.toHaveProperty('wroteNothing');
    expect(await undone(main, lsn)).toMatchObject({ wroteNothing: true });
  });

  it('refuses an LSN that is no commit of the present history', async () => {
    const main = await create();
    const kept = await run(main, "UPDATE t SET v = 'x'");
    const rewound = await run(main, 'CREATE TABLE large AS SELECT zeroblob(20000)');
    for (const lsn of [0, rewound - 1, rewound + 1, 2 ** 40])
      await expect(undone(main, lsn)).rejects.toThrow(`LSN ${lsn} is no commit of '${main}'`);
    await node.timelines.backtrack(main, { kind: 'lsn', lsn: kept });
    await expect(undone(main, rewound)).rejects.toThrow(/a backtrack/);
    await expect(undone(main, (await node.timelines.resolve(main, null)).point.lsn)).rejects.toThrow(
      /no commit/,
    );
    await undone(main, kept);
    expect(await rows(main)).toBe('1a 2b');
  });

  it.each([
    ['DROP TABLE t', 'INSERT INTO other VALUES (1)', '1a 2b'],
    ['ALTER TABLE t RENAME v TO w', "INSERT INTO t VALUES (3, 'c')", '1a 2b 3c'],
    [migration("UPDATE t SET v = v || '!'"), '', '1a 2b'],
  ])('reverts %s', async (script, later, expected) => {
    const main = await create(`${TABLE}; CREATE TABLE other (a)`);
    const lsn = await run(main, script);
    await run(main, later);
    expect(await undone(main, lsn)).toMatchObject({ applied: true });
    expect(await rows(main)).toBe(expected);
  });

  it.each([
    ['DELETE FROM t', migration("UPDATE t SET v = v || '!'")],
    ['DELETE FROM t', 'ALTER TABLE t ADD w; UPDATE t SET w = v'],
    [migration("UPDATE t SET v = v || '!'"), "INSERT INTO t VALUES (3, 'c!')"],
    ["BEGIN; CREATE INDEX i ON t (v); UPDATE t SET v = v || '!'; COMMIT", "INSERT INTO t VALUES (3, 'c!')"],
  ])('does not mix migrated rows with others unless it is told to (%#)', async (script, later) => {
    const main = await create();
    const lsn = await run(main, script);
    await run(main, later);
    await expect(undone(main, lsn)).rejects.toMatchObject({ nextStep: expect.stringContaining('--as-is') });
    expect(await undone(main, lsn, { asIs: true })).toMatchObject({ applied: true });
  });
});

describe('a merge after an undone one', () => {
  it('brings its changes again, and not those of earlier merges', async () => {
    const main = await create();
    const dev = await clone(main);
    await run(dev, "CREATE INDEX i ON t (v); INSERT INTO t VALUES (3, 'c')");
    await undone(main, (await merged(dev, main)).lsn);
    expect(await rows(main)).toBe('1a 2b');
    await merged(dev, main);
    await run(main, 'DELETE FROM t WHERE id = 3');
    await run(dev, "INSERT INTO t VALUES (4, 'd')");
    await undone(main, (await merged(dev, main)).lsn);
    expect(await merged(dev, main)).toMatchObject({ applied: true, isRecorded: true });
    expect(await rows(main)).toBe('1a 2b 4d');
  });

  it('asks for a base if a later merge hides it', async () => {
    const main = await create();
    const dev = await clone(main);
    await run(dev, "INSERT INTO t VALUES (3, 'c')");
    const { lsn } = await merged(dev, main);
    await run(dev, "INSERT INTO t VALUES (4, 'd')");
    await merged(dev, main);
    await undone(main, lsn);
    await expect(merged(dev, main)).rejects.toThrow(/was undone/);
  });
});

it("merges a migrated clone's rows only after the target was migrated too, time after time", async () => {
  const main = await create();
  const dev = await clone(main);
  const flag = migration("ALTER TABLE t ADD is_admin DEFAULT 0; UPDATE t SET is_admin = 1 WHERE v = 'admin'");
  await run(dev, `${flag}; INSERT INTO t VALUES (3, 'c', 0)`);
  await run(main, "INSERT INTO t VALUES (4, 'admin')");
  await expect(merged(dev, main)).rejects.toMatchObject({
    nextStep: expect.stringContaining(`tidemark migrate FOLDER ${main}`),
  });
  await run(main, flag);
  await merged(dev, main);
  expect(await rows(main)).toBe('1a0 2b0 3c0 4admin1');

  const upper = migration('UPDATE t SET v = upper(v)', 'two');
  await run(dev, `INSERT INTO t VALUES (5, 'e', 0); ${upper}; INSERT INTO t VALUES (6, 'f', 0)`);
  await run(main, `UPDATE t SET v = 'x' WHERE id = 1; ${upper}`);
  await merged(dev, main);
  await merged(main, dev);
  for (const volume of [main, dev]) expect(await rows(volume)).toBe('1X0 2B0 3C0 4ADMIN1 5E0 6f0');
});

describe.each([
  ['plain', (text: string) => ({ '001_a.sql': text })],
  [
    'Prisma',
    (text: string) => ({
      '20240101000000_a/migration.sql': text,
      'migration_lock.toml': 'provider = "sqlite"',
    }),
  ],
  ['goose', (text: string) => ({ '001_a.sql': `-- +goose Up\n${text}` })],
])('after `tidemark migrate` of a %s folder', (_, filesOf) => {
  async function connect(volume: string): Promise<SqlConnection> {
    const own = await (await node.volume(volume)).engine.connect({ readonly: false });
    const connection = {
      isAutocommit: true,
      close: () => void own.close(),
      run: async (...[statements, onEvent]: Parameters<SqlConnection['run']>) => {
        const steps = statements.map(({ sql, args = [] }, at) => stepOf({ sql, args }, at));
        const options = { consistency: 'strong', onEvent } as const;
        connection.isAutocommit = (await own.run(steps, options)).isAutocommit;
      },
    };
    return connection;
  }

  describe.each([
    ["ALTER TABLE t ADD w DEFAULT 0; UPDATE t SET w = 1 WHERE v = 'admin';", '1x0 2b0 4admin1 5f0'],
    ['ALTER TABLE t ADD w; UPDATE t SET w = upper(v);', '1xX 2bB 4adminADMIN 5f'],
    ["UPDATE t SET v = 'root' WHERE v = 'admin';", '1x 2b 4root 5f'],
    ["DELETE FROM t WHERE v = 'nobody';", '1x 2b 4admin 5f'],
    ['UPDATE t SET v = upper(v);', '1X 2B 4ADMIN 5f'],
  ])('with %s', (text, expected) => {
    it.each(['', "INSERT INTO t VALUES (0, 'e')"])("the clone's rows are merged (%#)", async (earlier) => {
      const folder = await readFolder(folderWith(filesOf(text)));
      const migrate = (volume: string) => applyPending(() => connect(volume), folder, {}, {});
      const main = await create();
      const dev = await clone(main);
      await run(dev, earlier);
      await migrate(dev);
      await run(dev, "INSERT INTO t (id, v) VALUES (5, 'f')");
      await run(main, "INSERT INTO t VALUES (4, 'admin'); UPDATE t SET v = 'x' WHERE id = 1");
      await expect(merged(dev, main)).rejects.toThrow(/carries no migration/);
      await migrate(main);
      // An entry without any other change may also follow statements that ran outside a transaction.
      const outcome = await merged(dev, main).catch((error: Error) => {
        expect(`${text} ${error.message}`).toMatch(/'nobody'.*cannot be told from the other writes/);
        return merged(dev, main, { asIs: true });
      });
      expect(outcome).toMatchObject({ applied: true });
      expect(await rows(main)).toBe(`${await rows(dev, 't WHERE id = 0')} ${expected}`.trim());
    });
  });
});

it('restores a row into a renamed column of a renamed table', async () => {
  const main = await create();
  await node.timelines.createSnapshot(main, 'earlier', null);
  await run(main, 'DELETE FROM t WHERE id = 1; ALTER TABLE t RENAME v TO w; ALTER TABLE t RENAME TO u');
  await node.differences.restoreRows(
    { from: `${main}@earlier`, select: "SELECT * FROM t WHERE v = 'a'", overwrite: false, dryRun: false },
    tableFollower(node.differences, main, { renames: [], drops: [] }),
  );
  expect(await rows(main, 'u')).toBe('1a 2b');
});

it('resumes a change stream only for tables that exist at its cursor or now', async () => {
  const main = await create();
  const from = `lsn:${await run(main, 'CREATE TABLE dropped (a)')}`;
  await run(main, 'DROP TABLE dropped; CREATE TABLE later (a)');
  await expect(node.changes.open(main, { from, tables: ['t', 'typo'] })).rejects.toThrow("no table 'typo'");
  await (await node.changes.open(main, { from, tables: ['dropped', 'LATER'] })).close();
});
