/**
 * Tests imports and exports of database files. The stock sqlite3 tool checks the exports if it is installed.
 */
import { spawnSync } from 'node:child_process';
import { copyFileSync, mkdtempSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { Engine, EngineConnection, TransferProgress } from '../../../../compute-node/engine/api.ts';
import { openEngine } from '../../../support/engine/open-engine.ts';
import { openImport } from '../../../../compute-node/features/import/open-import.ts';
import { stepOf, testLimits } from '../../../support/engine/core-harness.ts';
import { engineWorkerUrl } from '../../../support/engine/engine-worker.ts';
import { MemoryVolume } from '../../../support/engine/memory-volume.ts';
import { hasStockSqlite, stockQuery } from '../../../support/sqlite/stock-sqlite.ts';
import { writeDatabase } from '../../../support/sqlite/database-files.ts';
import { untilTruthy } from '../../../support/until.ts';

const opened: Engine[] = [];
let folder = '';
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'tidemark-transfer-'));
});
afterEach(async () => {
  await Promise.all(opened.splice(0).map((engine) => engine.close()));
  rmSync(folder, { recursive: true, force: true });
});

async function open(volume = new MemoryVolume()) {
  // A writer must outwait an import, however busy the machine is.
  const limits = { ...testLimits, busyTimeoutMs: 300_000 };
  const engine = await openEngine({ volume, workerUrl: engineWorkerUrl, limits });
  opened.push(engine);
  return { volume, engine, connection: await engine.connect({ readonly: false }) };
}

async function rows(connection: EngineConnection, sql: string): Promise<unknown[]> {
  const result: unknown[] = [];
  await connection.run([stepOf(sql)], {
    consistency: 'strong',
    onEvent: (event) => {
      if (event.kind === 'step-error') throw new Error(`${event.error.code}: ${event.error.message}`);
      if (event.kind === 'rows') result.push(...event.rows);
    },
  });
  return result;
}

async function importFile(engine: Engine, path: string, onProgress?: (progress: TransferProgress) => void) {
  const source = await openImport({ path, name: basename(path) }, engineWorkerUrl);
  try {
    return { ...(await engine.importDatabase(source, onProgress)), notes: source.notes };
  } finally {
    await source.close();
  }
}

async function exported(engine: Engine): Promise<Uint8Array> {
  const chunks: Uint8Array[] = [];
  for await (const chunk of engine.exportDatabase()) chunks.push(chunk);
  return new Uint8Array(Buffer.concat(chunks));
}

/** A database file made by the stock tool. */
function stockFile(name: string, ...sql: readonly string[]): string {
  const path = join(folder, name);
  const { status, stderr } = spawnSync('sqlite3', [path, ...sql], { encoding: 'utf8' });
  expect(status, stderr).toBe(0);
  return path;
}

const FILL =
  'CREATE TABLE t (id INTEGER PRIMARY KEY, v TEXT); CREATE INDEX tv ON t(v); INSERT INTO t SELECT value, hex(randomblob(100)) FROM generate_series(1, 5000);';
const SUMMARY = 'SELECT count(*), sum(id), max(v), group_concat(substr(v, 1, 2)) FROM t WHERE id % 50 = 0';

/** Truncates the file as soon as the import's first MTR is submitted. */
function failHalfWay(volume: MemoryVolume, path: string): { submitted(): number } {
  const before = volume.mtrs.length;
  const submit = volume.submit.bind(volume);
  volume.submit = (mtr) => {
    if (mtr.changes.length > 200) truncateSync(path, 4096 * 10);
    return submit(mtr);
  };
  return { submitted: () => volume.mtrs.length - before };
}

describe('export', () => {
  it('gives the database at one read point, whatever is written meanwhile', async () => {
    const { engine, connection } = await open();
    expect((await exported(engine)).length).toBe(0);
    await rows(connection, 'CREATE TABLE t (id INTEGER PRIMARY KEY, v TEXT)');
    await rows(
      connection,
      'WITH RECURSIVE g(i) AS (SELECT 1 UNION ALL SELECT i+1 FROM g WHERE i<20000) INSERT INTO t SELECT i, hex(zeroblob(50)) FROM g',
    );
    const progress: TransferProgress[] = [];
    const chunks: Uint8Array[] = [];
    for await (const chunk of engine.exportDatabase((p) => progress.push(p))) {
      chunks.push(chunk);
      await rows(connection, 'UPDATE t SET v = v || 1 WHERE id % 100 = 0');
    }
    const file = new Uint8Array(Buffer.concat(chunks));
    expect(progress.at(-1)).toEqual({ doneBytes: file.length, totalBytes: file.length });
    if (!hasStockSqlite) return;
    expect(
      stockQuery(file, 'PRAGMA integrity_check; PRAGMA journal_mode; SELECT count(*), max(length(v)) FROM t'),
    ).toBe('ok\ndelete\n20000|100');
  });

  it('gives only what is durable', async () => {
    const { engine, connection, volume } = await open();
    await rows(connection, 'CREATE TABLE t (x)');
    volume.hold();
    connection
      .run([stepOf('CREATE TABLE u (x)')], { consistency: 'strong', onEvent: () => {} })
      .catch(() => {});
    await untilTruthy(() => volume.mtrs.length >= 2, { interval: 5 });
    const file = await exported(engine);
    if (hasStockSqlite) expect(stockQuery(file, '.tables')).toBe('t');
    volume.release();
  });
});

describe.runIf(hasStockSqlite)('import', () => {
  it('imports a file page by page, and exports it again', async () => {
    const path = stockFile('a.sqlite', FILL);
    const { engine, connection, volume } = await open();
    const progress: TransferProgress[] = [];
    const { pages, lsn } = await importFile(engine, path, (p) => progress.push(p));
    expect(lsn).toBe(volume.headLsn);
    expect(progress.at(-1)?.doneBytes).toBe(pages * 4096);
    const here = (await rows(connection, SUMMARY))[0] as unknown[];
    expect(here.join('|')).toBe(stockQuery(readFileSync(path), SUMMARY));
    expect(await rows(connection, 'PRAGMA integrity_check')).toEqual([['ok']]);
    await rows(connection, "UPDATE t SET v = 'changed' WHERE id = 7");
    const file = await exported(engine);
    expect(
      stockQuery(file, 'PRAGMA integrity_check; SELECT v FROM t WHERE id = 7; SELECT count(*) FROM t'),
    ).toBe('ok\nchanged\n5000');
    // Page 1 is in the very last MTR of the import and in no other.
    const importing = volume.mtrs.filter(({ cpl }) => cpl <= lsn);
    expect(importing.length).toBeGreaterThan(1);
    expect(importing.map(({ mtr }) => mtr.changes.some((c) => c.page === 1))).toEqual(
      importing.map((_, i) => i === importing.length - 1),
    );
  });

  it('shows nothing before its end, and nothing if it fails half-way', async () => {
    const path = stockFile('a.sqlite', FILL);
    const { engine, connection, volume } = await open();
    const failing = failHalfWay(volume, path);
    await expect(importFile(engine, path)).rejects.toMatchObject({ code: 'IO_ERROR' });
    expect(failing.submitted()).toBeGreaterThanOrEqual(1);
    expect(await rows(connection, 'SELECT count(*) FROM sqlite_schema')).toEqual([[0n]]);
    expect((await exported(engine)).length).toBe(0);
    await rows(connection, 'CREATE TABLE mine (x)');
    expect(await rows(connection, 'PRAGMA integrity_check')).toEqual([['ok']]);
    expect(stockQuery(await exported(engine), 'PRAGMA integrity_check')).toBe('ok');
  });

  it('writes over nothing that the volume still has, should it fail half-way', async () => {
    const path = stockFile('a.sqlite', FILL);
    const { engine, connection, volume } = await open();
    // The list of free pages begins where the import writes first.
    for (const table of ['a', 'b']) {
      await rows(connection, `CREATE TABLE ${table} (x)`);
      await rows(connection, `INSERT INTO ${table} VALUES (zeroblob(1500000))`);
    }
    await rows(connection, 'DROP TABLE b');
    await rows(connection, 'DROP TABLE a');
    failHalfWay(volume, path);
    await expect(importFile(engine, path)).rejects.toMatchObject({ code: 'IO_ERROR' });
    // The engine is reopened with empty caches.
    await engine.close();
    const again = await open(volume);
    await rows(again.connection, 'CREATE TABLE mine (x)');
    await rows(again.connection, 'INSERT INTO mine VALUES (zeroblob(2500000))');
    expect(await rows(again.connection, 'PRAGMA integrity_check')).toEqual([['ok']]);
    expect(stockQuery(await exported(again.engine), 'PRAGMA integrity_check')).toBe('ok');
  });

  it('holds writers off, and every connection sees the new database after', async () => {
    const path = stockFile('a.sqlite', FILL);
    const { engine, connection, volume } = await open();
    // The volume may have the same schema cookie and change counter as the file.
    await rows(connection, 'CREATE TABLE old (x)');
    await rows(connection, 'CREATE INDEX oldx ON old(x)');
    await rows(connection, 'INSERT INTO old VALUES (zeroblob(100000))');
    await rows(connection, 'PRAGMA user_version = 5');
    await rows(connection, 'DROP TABLE old');
    const other = await engine.connect({ readonly: false });
    expect(await rows(other, 'SELECT count(*) FROM sqlite_schema')).toEqual([[0n]]);
    let writing: Promise<unknown> | null = null;
    await importFile(engine, path, () => {
      writing ??= rows(other, 'CREATE TABLE late (x)');
    });
    await writing;
    for (const c of [connection, other, await engine.connect({ readonly: true })]) {
      expect(await rows(c, 'SELECT name FROM sqlite_schema ORDER BY name')).toEqual([
        ['late'],
        ['t'],
        ['tv'],
      ]);
      expect(await rows(c, 'SELECT count(*) FROM t')).toEqual([[5000n]]);
      expect(await rows(c, 'PRAGMA integrity_check')).toEqual([['ok']]);
    }
    expect(stockQuery(volume.replay(), 'PRAGMA integrity_check')).toBe('ok');
  });

  it('is kept by a write that arrives just after its last page has become durable', async () => {
    const { engine, connection, volume } = await open();
    const tables = () => rows(connection, 'SELECT name FROM sqlite_schema ORDER BY name');
    await rows(connection, 'PRAGMA user_version = 5');
    const whenDurable = volume.whenDurable.bind(volume);
    const other = await engine.connect({ readonly: false });
    let writing: Promise<unknown> | undefined;
    await importFile(engine, stockFile('a.sqlite', FILL), ({ doneBytes, totalBytes }) => {
      if (doneBytes !== totalBytes) return;
      volume.whenDurable = async (lsn) => {
        await whenDurable(lsn);
        volume.whenDurable = whenDurable;
        writing = rows(other, 'CREATE TABLE late (x)');
        // The thread runs this query after it has prepared the write.
        await tables();
      };
    });
    await writing;
    expect(await tables()).toEqual([['late'], ['t'], ['tv']]);
    expect(stockQuery(volume.replay(), 'SELECT count(*) FROM t')).toBe('5000');
  });

  it('is seen even where all that SQLite compares is the same', async () => {
    const { engine, connection } = await open();
    await rows(connection, 'PRAGMA user_version = 5');
    expect(await rows(connection, 'PRAGMA user_version')).toEqual([[5n]]);
    // With one page and one transaction, the file's change counter, size and free list equal the volume's.
    await importFile(engine, stockFile('one.sqlite', 'PRAGMA user_version = 7'));
    expect(await rows(connection, 'PRAGMA user_version')).toEqual([[7n]]);
  });

  it('refuses a volume with tables', async () => {
    const path = stockFile('a.sqlite', FILL);
    const { engine, connection } = await open();
    await rows(connection, 'CREATE TABLE t (x)');
    await expect(importFile(engine, path)).rejects.toMatchObject({ code: 'NOT_EMPTY' });
    // The refused import releases the lock.
    await rows(connection, 'INSERT INTO t VALUES (1)');
  });

  it('refuses a second import from the start, and accepts writes after the first', async () => {
    const path = stockFile('a.sqlite', FILL);
    const { engine, connection } = await open();
    const source = await openImport({ path, name: 'a.sqlite' }, engineWorkerUrl);
    const outcomes = await Promise.allSettled([engine.importDatabase(source), engine.importDatabase(source)]);
    await source.close();
    expect(outcomes).toMatchObject([
      { status: 'fulfilled' },
      { status: 'rejected', reason: { code: 'OVERLOADED' } },
    ]);
    await rows(connection, "INSERT INTO t(v) VALUES ('more')");
    await expect(importFile(engine, path)).rejects.toMatchObject({ code: 'NOT_EMPTY' });
    await rows(connection, "INSERT INTO t(v) VALUES ('more')");
  });

  it('ends with the engine, also while the file is still being checked', async () => {
    const path = stockFile('a.sqlite', FILL);
    const { engine, volume } = await open();
    const importing = expect(importFile(engine, path)).rejects.toMatchObject({ code: 'DEPOSED' });
    volume.depose();
    await importing;
  });

  it('is never reported as failed once page 1 is in flight', async () => {
    // Including its last MTR, the file has more pages than may be in flight.
    const path = stockFile('large.sqlite', 'CREATE TABLE t (x); INSERT INTO t VALUES (zeroblob(17000000))');
    const { engine, volume } = await open();
    volume.hold();
    const submit = volume.submit.bind(volume);
    volume.submit = (mtr) => {
      if (mtr.changes.some(({ page }) => page === 1)) setTimeout(() => volume.depose(), 20);
      return submit(mtr);
    };
    await expect(importFile(engine, path)).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' });
  });

  it('ends with the engine, also when it has failed and waits for what it has written', async () => {
    const { engine, volume } = await open();
    volume.hold();
    const importing = expect(
      importFile(engine, stockFile('a.sqlite', FILL), () => {
        throw new Error('the client has disconnected');
      }),
    ).rejects.toThrow('has disconnected');
    await untilTruthy(() => volume.mtrs.length > 0);
    await engine.close();
    volume.release();
    await importing;
  });

  it('converts other page sizes, reserved bytes and write-ahead-log mode', async () => {
    const files = [
      stockFile('small.sqlite', 'PRAGMA page_size = 512', FILL),
      stockFile('large.sqlite', 'PRAGMA page_size = 65536', FILL),
      stockFile('reserved.sqlite', '.filectrl reserve_bytes 32', FILL),
      stockFile(
        'wal.sqlite',
        'PRAGMA page_size = 4096',
        'PRAGMA journal_mode = WAL',
        FILL,
        'PRAGMA wal_checkpoint(TRUNCATE)',
      ),
      stockFile(
        'walsmall.sqlite',
        'PRAGMA page_size = 1024',
        'PRAGMA journal_mode = WAL',
        FILL,
        'PRAGMA wal_checkpoint(TRUNCATE)',
      ),
      stockFile('vacuum.sqlite', 'PRAGMA auto_vacuum = FULL', FILL, 'DELETE FROM t WHERE id > 3000'),
    ];
    for (const path of files) {
      const expected = stockQuery(readFileSync(path), SUMMARY);
      const { engine, connection } = await open();
      await importFile(engine, path);
      expect(((await rows(connection, SUMMARY))[0] as unknown[]).join('|'), path).toBe(expected);
      await rows(connection, "INSERT INTO t(v) VALUES ('more')");
      const file = await exported(engine);
      expect(stockQuery(file, 'PRAGMA integrity_check; PRAGMA page_size; PRAGMA journal_mode'), path).toBe(
        'ok\n4096\ndelete',
      );
      expect(file[20], path).toBe(0);
    }
  }, 120_000);

  it('says what is wrong with a file, and what to do', async () => {
    const good = stockFile('good.sqlite', FILL);
    const bad = (name: string, change: (bytes: Buffer) => Buffer | undefined): string => {
      const path = join(folder, name);
      const bytes = readFileSync(good);
      writeFileSync(path, change(bytes) ?? bytes);
      return path;
    };
    const cases: [string, string, string][] = [
      [join(folder, 'nowhere.sqlite'), 'IO_ERROR', 'cannot read'],
      [folder, 'NOT_A_DATABASE', 'regular file'],
      [
        bad('text.sqlite', () => Buffer.from('CREATE TABLE t (x);\n'.repeat(50))),
        'NOT_A_DATABASE',
        'it is a text file',
      ],
      [bad('head.sqlite', (b) => b.subarray(0, 50)), 'CORRUPT', 'inside its header'],
      [bad('odd.sqlite', (b) => b.subarray(0, b.length - 100)), 'CORRUPT', 'truncated'],
      [bad('cut.sqlite', (b) => b.subarray(0, 4096 * 5)), 'CORRUPT', 'truncated'],
      [
        bad('pagesize.sqlite', (b) => {
          b.writeUInt16BE(777, 16);
          return b;
        }),
        'CORRUPT',
        'page size',
      ],
      [
        bad('freelist.sqlite', (b) => {
          b.writeUInt32BE(99_999_999, 36);
          return b;
        }),
        'CORRUPT',
        'freelist',
      ],
      [
        bad('inside.sqlite', (b) => {
          b.fill(0xff, 4096 * 3, 4096 * 4);
          return b;
        }),
        'CORRUPT',
        'check',
      ],
      [
        bad('schema.sqlite', (b) => {
          b.fill(0xff, 100, 200);
          return b;
        }),
        'CORRUPT',
        '',
      ],
    ];
    const { engine, connection, volume } = await open();
    for (const [path, code, text] of cases) {
      const error = await importFile(engine, path).then(
        () => null,
        (e) => e,
      );
      expect(error, path).toMatchObject({ code, message: expect.stringContaining(text) });
      expect(error.nextStep, path).toBeTruthy();
    }
    expect(volume.mtrs.length).toBe(0);
    await importFile(engine, good);
    expect(await rows(connection, 'SELECT count(*) FROM t')).toEqual([[5000n]]);
    copyFileSync(good, join(folder, 'again.sqlite'));
    await expect(importFile(engine, join(folder, 'again.sqlite'))).rejects.toMatchObject({
      code: 'NOT_EMPTY',
    });
  }, 120_000);
});

it('imports an index whose rebuild makes the file longer', async () => {
  const path = writeDatabase(
    join(folder, 'longer.sqlite'),
    `CREATE TABLE t (x REAL); CREATE INDEX i ON t (x || '') WHERE length(x) > 17;
     WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 5000) INSERT INTO t SELECT i / 7.0 FROM n`,
  );
  const { engine, connection } = await open();
  const { pages, notes } = await importFile(engine, path);
  expect(notes).toEqual([expect.stringContaining('index i of table t was rebuilt')]);
  expect(pages * 4096).toBeGreaterThan(readFileSync(path).length);
  expect(await rows(connection, 'PRAGMA integrity_check')).toEqual([['ok']]);
});
