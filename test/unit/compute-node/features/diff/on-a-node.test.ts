/** Undo, merges, row restores and change streams on a real compute node, whose storage nodes are in memory. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { undoText } from '../../../../../cli/features/diff/differences-report.ts';
import { PLAIN } from '../../../../../cli/terminal/style.ts';
import { applyPending } from '../../../../../client/features/migrate/apply-pending.ts';
import type { SqlConnection } from '../../../../../client/remote/connection.ts';
import { readFolder } from '../../../../../client/features/migrate/folder.ts';
import { stepOf } from '../../../../../compute-node/engine/volume/queries.ts';
import { type MergeRequest, merge } from '../../../../../compute-node/features/diff/merge/merge.ts';
import { type UndoRequest, undo } from '../../../../../compute-node/features/diff/merge/undo.ts';
import { tableFollower } from '../../../../../compute-node/features/diff/migration/follow-table.ts';
import type { RestoreRequest } from '../../../../../compute-node/features/diff/restore-rows.ts';
import { NODE_FEATURES } from '../../../../../compute-node/features/node-list.ts';
import { ComputeNode } from '../../../../../compute-node/node.ts';
import { DIFF_ROUTES, type MergeJson } from '../../../../../compute-node/features/diff/server/routes.ts';
import { silentLogger } from '../../../../../src/adapters/logger.ts';
import type { Lsn } from '../../../../../src/log/lsn.ts';
import { testLimits } from '../../../../support/engine/core-harness.ts';
import { engineWorkerUrl } from '../../../../support/engine/engine-worker.ts';
import { folderWith } from '../../../../support/features/migrate/migration-folder.ts';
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
  node = await ComputeNode.open(
    {
      ...{ computeId: 'here', advertiseUrl: 'http://here', nodes: TEST_NODES, logger: silentLogger },
      ...{ workerUrl: engineWorkerUrl, engineLimits: testLimits, commitTimeoutMs: 60_000 },
      ...{ maxOpenVolumes: 128, pgPages: 100, windowMs: 3_600_000 },
      connect: ({ nodeId }) => clients.get(nodeId)!,
    },
    NODE_FEATURES,
  );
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
  undo(node.features.diff, { volume, lsn: lsn!, ...DEFAULTS, ...options });
const merged = (from: string, into: string, options: Partial<MergeRequest> = {}) =>
  merge(node.features.diff, { from, into, base: null, ...DEFAULTS, ...options });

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
  await node.features.diff.restoreRows(
    { from: `${main}@earlier`, select: "SELECT * FROM t WHERE v = 'a'", overwrite: false, dryRun: false },
    tableFollower(node.features.diff, main, { renames: [], drops: [] }),
  );
  expect(await rows(main, 'u')).toBe('1a 2b');
});

const restored = (from: string, select: string, options: Partial<RestoreRequest> = {}) =>
  node.features.diff.restoreRows(
    { from, select, overwrite: false, dryRun: false, ...options },
    tableFollower(node.features.diff, from.replace(/@.*/, ''), { renames: [], drops: [] }),
  );
const OUTDATED = { code: 'PREVIEW_OUTDATED' };

describe('a request that expects its dry run', () => {
  it("merges what that showed, despite both sides' later commits", async () => {
    const main = await create();
    const work = await clone(main);
    await run(work, "UPDATE t SET v = 'x' WHERE id = 1");
    const { seen } = await merged(work, main, { dryRun: true });
    await run(work, 'DELETE FROM t WHERE id = 2');
    await run(main, "INSERT INTO t VALUES (3, 'c')");
    const strict = { volume: seen.volume, lsn: seen.lsn };
    await expect(merged(work, main, { expect: strict })).rejects.toMatchObject(OUTDATED);
    await merged(work, main, { expect: seen });
    expect(await rows(main)).toBe('1x 2b 3c');
    await merged(work, main);
    expect(await rows(main)).toBe('1x 3c');
  });

  it.each([1, 2])(
    'overwrites only the conflicts that it listed, and not row %i as changed since',
    async (id) => {
      const main = await create();
      const work = await clone(main);
      await run(work, "UPDATE t SET v = 'x'");
      await run(main, "UPDATE t SET v = 'y' WHERE id = 1");
      const { seen } = await merged(work, main, { dryRun: true });
      await run(main, `UPDATE t SET v = 'z' WHERE id = ${id}`);
      await expect(merged(work, main, { policy: 'theirs', expect: seen })).rejects.toMatchObject(OUTDATED);
      expect(await rows(main)).toContain('z');
      const again = await merged(work, main, { dryRun: true });
      await merged(work, main, { policy: 'theirs', expect: again.seen });
      expect(await rows(main)).toBe('1x 2x');
    },
  );

  it('refuses a source that was backtracked', async () => {
    const main = await create();
    const work = await clone(main);
    const lsn = await run(work, "INSERT INTO t VALUES (3, 'c')");
    await run(work, 'DELETE FROM t');
    const { seen } = await merged(work, main, { dryRun: true });
    await node.timelines.backtrack(work, { kind: 'lsn', lsn });
    await expect(merged(work, main, { expect: seen })).rejects.toMatchObject(OUTDATED);
  });

  it('leaves the next volume of a name alone, which has the same LSNs', async () => {
    const main = await create();
    const work = await clone(main);
    const { volume } = await node.directory.lookup(work).then((named) => named!);
    expect((await merged(main, work, { dryRun: true })).seen.volume).toBe(volume);
    const lsn = await run(work, "INSERT INTO t VALUES (3, 'c')");
    const ofMerge = await merged(work, main, { dryRun: true });
    const ofRestore = await restored(`${work}@lsn:${lsn}`, 'SELECT * FROM t', { dryRun: true });
    await node.timelines.drop(work, { force: true });
    await node.timelines.clone({ name: main, pointInTime: null }, work);
    expect(await run(work, "INSERT INTO t VALUES (3, 'd')")).toBe(lsn);
    await expect(undone(work, lsn, { expect: { volume } })).rejects.toMatchObject(OUTDATED);
    await expect(merged(work, main, { expect: ofMerge.seen })).rejects.toMatchObject(OUTDATED);
    await expect(
      restored(`${work}@lsn:${lsn}`, 'SELECT * FROM t', { expect: ofRestore.seen }),
    ).rejects.toMatchObject(OUTDATED);
    expect([await rows(main), await rows(work)]).toEqual(['1a 2b', '1a 2b 3d']);
  });

  it('restores the rows that it showed, over the values that it showed', async () => {
    const main = await create();
    const from = `${main}@lsn:${await run(main, "INSERT INTO t VALUES (3, 'c')")}`;
    await run(main, "UPDATE t SET v = 'x' WHERE id = 1");
    const { seen } = await restored(from, 'SELECT * FROM t', { dryRun: true });
    await run(main, "UPDATE t SET v = 'y' WHERE id = 1");
    const overwrite = () => restored(`${main}@-0s`, 'SELECT * FROM t', { overwrite: true, expect: seen });
    await expect(overwrite()).rejects.toMatchObject(OUTDATED);
    await run(main, "UPDATE t SET v = 'x' WHERE id = 1; INSERT INTO t VALUES (4, 'd')");
    await overwrite();
    expect(await rows(main)).toBe('1a 2b 3c 4d');
  });
});

describe('a deleted row whose id is taken', () => {
  const SHOP = `CREATE TABLE t (id INTEGER PRIMARY KEY, v); INSERT INTO t VALUES (1, 'a'), (2, 'b');
    CREATE TABLE line (t REFERENCES t ON DELETE CASCADE, n, PRIMARY KEY (t, n)); INSERT INTO line VALUES (2, 7);
    CREATE TABLE note (t, n, FOREIGN KEY (t, n) REFERENCES line ON DELETE CASCADE); INSERT INTO note VALUES (2, 7)`;
  const SUCCESSORS =
    "INSERT INTO t (v) VALUES ('new'); INSERT INTO line VALUES (2, 7); INSERT INTO note VALUES (2, 7)";
  const contents = async (main: string) => [
    await rows(main),
    await rows(main, 'line'),
    await rows(main, 'note'),
  ];

  it.each(['undo', 'restore'])('comes back with its children under a new id, by %s', async (how) => {
    const main = await create(SHOP);
    const lsn = await run(main, 'PRAGMA foreign_keys = ON; DELETE FROM t WHERE id = 2');
    await run(main, SUCCESSORS);
    const bringBack = (newIds: boolean) =>
      how === 'undo'
        ? undone(main, lsn, { newIds })
        : restored(`${main}@lsn:${lsn - 1}`, 'SELECT * FROM note; SELECT * FROM line; SELECT * FROM t', {
            newIds,
          });
    expect(await bringBack(false)).toMatchObject({ applied: false, takenIds: 1 });
    const { applied, newIds } = await bringBack(true);
    expect([applied, newIds?.map(({ table, from, to }) => `${table} ${from} ${to}`).sort()]).toEqual([
      true,
      ['note 1 2', 't 2 3'],
    ]);
    expect(await contents(main)).toEqual(['1a 2new 3b', '27 37', '27 37']);
  });

  it('is found by its index and by the rows that lost it, and takes no value from its successor', async () => {
    const main =
      await create(`${TABLE}; CREATE TABLE pet (id INTEGER PRIMARY KEY, t REFERENCES t ON DELETE SET NULL);
      INSERT INTO pet VALUES (1, 2);
      CREATE VIRTUAL TABLE words USING fts5(v, content=t, content_rowid=id); INSERT INTO words (words) VALUES ('rebuild');
      CREATE TRIGGER added AFTER INSERT ON t BEGIN INSERT INTO words (rowid, v) VALUES (new.id, new.v); END;
      CREATE TRIGGER gone AFTER DELETE ON t BEGIN INSERT INTO words (words, rowid, v) VALUES ('delete', old.id, old.v); END`);
    const lsn = await run(main, 'PRAGMA foreign_keys = ON; DELETE FROM t WHERE id = 2');
    await run(main, "ALTER TABLE t ADD w DEFAULT '-'; INSERT INTO t (v, w) VALUES ('new', '!')");
    await undone(main, lsn, { newIds: true, asIs: true });
    expect([await rows(main), await rows(main, 'pet')]).toEqual(['1a- 2new! 3b-', '13']);
    expect(await sql(node, main, "SELECT rowid FROM words('b')")).toEqual([[3n]]);
  });
});

describe('a whole table', () => {
  it('comes back as it was when its drop is undone, which a row restore advises', async () => {
    const main =
      await create(`CREATE TABLE t (id INTEGER PRIMARY KEY AUTOINCREMENT, v UNIQUE, twice AS (v || v) STORED);
      INSERT INTO t (v) VALUES ('a'), ('b'), ('c'); DELETE FROM t WHERE id <> 2; CREATE INDEX i ON t (twice);
      CREATE TRIGGER r AFTER INSERT ON t BEGIN UPDATE t SET v = 'fired'; END;
      CREATE TABLE u (v); INSERT INTO u (rowid, v) VALUES (9, 1.0), (4, x'00')`);
    const all = async () => [
      await sql(node, main, 'SELECT type, name, sql FROM sqlite_schema ORDER BY name'),
      ...[
        await rows(main),
        await rows(main, 'sqlite_sequence'),
        await sql(node, main, 'SELECT rowid, quote(v) FROM u'),
      ],
    ];
    const before = await all();
    const lsn = await run(main, 'BEGIN; DROP TABLE t; DROP TABLE u; COMMIT');
    await expect(restored(`${main}@lsn:${lsn - 1}`, 'SELECT * FROM t')).rejects.toMatchObject({
      nextStep: expect.stringContaining(`tidemark undo ${main}`),
    });
    await undone(main, lsn);
    expect(await all()).toEqual(before);
  });

  it('is restored exactly, whatever its triggers do, and takes no rows of other tables with it', async () => {
    const main = await create(`${TABLE}; CREATE UNIQUE INDEX i ON t (v); CREATE TABLE audit (id);
      CREATE TABLE child (id INTEGER PRIMARY KEY, t REFERENCES t ON DELETE CASCADE); INSERT INTO child VALUES (1, 1);
      CREATE TABLE toy (child REFERENCES child ON DELETE CASCADE); INSERT INTO toy VALUES (1)`);
    const trigger =
      "CREATE TRIGGER r AFTER INSERT ON t BEGIN UPDATE t SET v = v || '!' WHERE id = new.id; INSERT INTO audit VALUES (new.id); END";
    const from = `${main}@lsn:${await run(main, trigger)}`;
    await run(
      main,
      "DELETE FROM t WHERE id = 2; INSERT INTO t VALUES (3, 'c'); UPDATE t SET v = 'b' WHERE id = 3; UPDATE child SET t = 3",
    );
    const exact = (...tables: string[]) =>
      restored(from, tables.map((table) => `SELECT * FROM ${table}`).join(';'), { exact: true });
    await expect(exact('t WHERE id = 1')).rejects.toMatchObject({ code: 'BAD_REQUEST' });
    await expect(exact('t')).rejects.toThrow("rows of 'child' refer");
    await expect(exact('t', 'child')).rejects.toThrow("rows of 'toy' refer");
    expect(await exact('t', 'child', 'toy')).toMatchObject({ applied: true, deleted: 1 });
    const tables = await Promise.all(['t', 'child', 'toy', 'audit'].map((table) => rows(main, table)));
    expect(tables).toEqual(['1a 2b', '11', '1', '2 3']);
  });
});

describe('the same update on both sides', () => {
  const STOCK = 'CREATE TABLE t (id INTEGER PRIMARY KEY, v); INSERT INTO t VALUES (1, 10), (2, 10)';
  const SALE = 'UPDATE t SET v = v - 1 WHERE id = 1';
  const MIGRATION = migration('ALTER TABLE t ADD w; UPDATE t SET w = id');
  const CONFLICT = { applied: false, unsettled: 1, conflicts: [{ key: [1n], isEqual: true }] };

  it.each([
    [SALE, SALE],
    [SALE, `ALTER TABLE t ADD w; ${SALE}`],
    [`${SALE}; ${MIGRATION}`, `${SALE}; ${MIGRATION}`],
    [`${MIGRATION}; ${SALE}`, `${SALE}; ${MIGRATION}`],
    [`${SALE}; ${MIGRATION}`, `${MIGRATION}; ${SALE}`],
  ])('is a conflict: %s | %s', async (ofWork, ofMain) => {
    const main = await create(STOCK);
    const work = await clone(main);
    await Promise.all([run(work, ofWork), run(main, ofMain)]);
    const asIs = !ofMain.includes('BEGIN');
    expect(await merged(work, main, { asIs })).toMatchObject(CONFLICT);
    expect(await merged(work, main, { asIs, policy: 'ours' })).toMatchObject({ applied: true });
  });

  it('is no conflict if a recorded merge has brought it, whatever the base', async () => {
    const main = await create(STOCK);
    const base = `${main}@lsn:${await run(main, 'CREATE TABLE other (a)')}`;
    const work = await clone(main);
    await run(work, 'UPDATE t SET v = v - 1');
    await merged(work, main);
    expect(await merged(work, main, { base, dryRun: true })).toMatchObject({ conflictCount: 0 });
    await Promise.all([run(work, SALE), run(main, SALE)]);
    expect(await merged(work, main, { base })).toMatchObject(CONFLICT);
  });

  it('is settled by a policy in more rows than are listed', async () => {
    const main = await create(
      `${STOCK}; WITH RECURSIVE n(i) AS (SELECT 3 UNION ALL SELECT i + 1 FROM n LIMIT 1500) INSERT INTO t SELECT i, 1 FROM n`,
    );
    const work = await clone(main);
    await Promise.all([work, main].map((name) => run(name, 'UPDATE t SET v = 0')));
    expect(await merged(work, main, { policy: 'theirs' })).toMatchObject({
      applied: true,
      conflictCount: 1502,
    });
  });

  it('stops an undo, unless that has nothing left to change', async () => {
    const main = await create(STOCK);
    const lsn = await run(main, `BEGIN; ${SALE}; INSERT INTO t VALUES (3, 'sale'); COMMIT`);
    await run(main, 'UPDATE t SET v = v + 1 WHERE id = 1');
    expect(await undone(main, lsn)).toMatchObject(CONFLICT);
    await run(main, 'DELETE FROM t WHERE id = 3');
    expect(await undone(main, lsn)).toMatchObject({ wroteNothing: true, conflictCount: 0 });
  });
});

it('resumes a change stream only for tables that exist at its cursor or now', async () => {
  const main = await create();
  const from = `lsn:${await run(main, 'CREATE TABLE dropped (a)')}`;
  await run(main, 'DROP TABLE dropped; CREATE TABLE later (a)');
  await expect(node.features.changes.open(main, { from, tables: ['t', 'typo'] })).rejects.toThrow(
    "no table 'typo'",
  );
  await (await node.features.changes.open(main, { from, tables: ['dropped', 'LATER'] })).close();
});
