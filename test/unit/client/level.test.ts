/** `tidemark/level` through `@libsql/client`: on a local database, and on a server whose engine is in memory. */
import { mkdtempSync, rmSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type Client, createClient } from '@libsql/client';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type SqlClient, VolumeLevel } from '../../../client/level/volume-level.ts';
import { startTestServer, type TestServer } from '../../support/clients/hrana-server.ts';
import { tape } from '../../support/vitest/tape-adapter.ts';

let server: TestServer;
let client: Client;
let tables = 0;

beforeAll(async () => {
  server = await startTestServer({ hranaLimits: { maxResponseBytes: 4 * 1024 * 1024 } });
  client = createClient({ url: server.url });
});

afterAll(async () => {
  client.close();
  await server.close();
});

// Unlike the server's engine, a file in WAL mode takes writes beside a read transaction, as a volume does.
const folder = mkdtempSync(join(tmpdir(), 'tidemark-level-'));
const local = createClient({ url: `file:${join(folder, 'suite.db')}` });
beforeAll(() => local.execute('PRAGMA journal_mode = WAL'));
afterAll(() => {
  local.close();
  rmSync(folder, { recursive: true });
});

describe("abstract-level's own suite", () => {
  // Its thousands of statements would take many seconds over a network.
  createRequire(import.meta.url)('abstract-level/test')({
    test: tape,
    factory: (options?: object) => new VolumeLevel(local, `suite ${tables++}`, options),
  });
});

describe('VolumeLevel', () => {
  const keyOf = (i: number): string => String(i).padStart(4, '0');

  it('iterates across pages in both directions', async () => {
    const db = new VolumeLevel<string, number>(client, 'a "quoted" name', { valueEncoding: 'json' });
    const keys = Array.from({ length: 2_001 }, (_, i) => keyOf(i));
    await db.batch(keys.map((key, value) => ({ type: 'put', key, value })));
    expect(await db.keys().all()).toEqual(keys);
    expect(await db.keys({ lt: '2000', reverse: true }).all()).toEqual(keys.slice(0, 2_000).reverse());
    expect((await db.values({ gt: '0009', limit: 1_500 }).all()).at(-1)).toBe(1_509);
  });

  it('iterates over one snapshot, across pages and seeks', async () => {
    const db = new VolumeLevel<string, number>(local, 'balances', { valueEncoding: 'json' });
    await db.batch(Array.from({ length: 1_500 }, (_, i) => ({ type: 'put', key: keyOf(i), value: 1 })));
    const values = db.values();
    expect(await values.next()).toBe(1);
    await db.batch([0, 1_499].map((i) => ({ type: 'put', key: keyOf(i), value: 2 })));
    values.seek(keyOf(0));
    expect(await values.all()).toEqual(Array(1_500).fill(1));
    expect(await db.values({ limit: 1 }).all()).toEqual([2]);
  });

  it('fetches few entries after a seek, and more as the reader goes on', async () => {
    const fetched: number[] = [];
    const transaction: SqlClient['transaction'] = async (mode) => {
      const begun = await client.transaction(mode);
      const execute: SqlClient['execute'] = async (statement) => {
        const result = await begun.execute(statement);
        fetched.push(result.rows.length);
        return result;
      };
      return { execute, close: () => begun.close() };
    };
    const db = new VolumeLevel(
      { execute: client.execute.bind(client), batch: client.batch.bind(client), transaction },
      'sought',
    );
    await db.batch(Array.from({ length: 1_500 }, (_, i) => ({ type: 'put', key: keyOf(i), value: '' })));
    fetched.length = 0;
    const keys = db.keys();
    keys.seek(keyOf(100));
    for (let i = 100; i < 1_500; i++) expect(await keys.next()).toBe(keyOf(i));
    keys.seek(keyOf(7));
    expect(await keys.nextv(40)).toHaveLength(40);
    await keys.close();
    expect(fetched).toEqual([16, 64, 256, 1_000, 64, 40]);
  });

  it('reads a range that is larger than one response', async () => {
    const db = new VolumeLevel<string, Uint8Array>(client, 'large', { valueEncoding: 'view' });
    for (let i = 0; i < 6; i++) await db.put(keyOf(i), new Uint8Array(700_000).fill(i));
    expect((await db.values().all()).map((value) => value.at(-1))).toEqual([0, 1, 2, 3, 4, 5]);
  });

  it('applies all of a batch or none of it', async () => {
    await client.execute("CREATE TABLE picky(k BLOB PRIMARY KEY, v BLOB CHECK (v <> CAST('bad' AS BLOB)))");
    const db = new VolumeLevel(client, 'picky');
    const operations = ['good', 'bad'].map((value) => ({ type: 'put' as const, key: value, value }));
    await expect(db.batch(operations)).rejects.toMatchObject({ code: 'SQLITE_CONSTRAINT' });
    expect(await db.keys().all()).toEqual([]);
  });

  it('opens an existing table without writing, and never repeats a write', async () => {
    await new VolumeLevel(client).put('a', 'b');
    const writes: string[] = [];
    const execute: SqlClient['execute'] = (statement) => {
      if (statement.sql.startsWith('SELECT')) return client.execute(statement);
      writes.push(statement.sql);
      return Promise.reject(Object.assign(new Error('unknown'), { code: 'OUTCOME_UNKNOWN' }));
    };
    const db = new VolumeLevel({ execute, batch: client.batch, transaction: client.transaction });
    expect(await db.get('a')).toBe('b');
    await expect(db.put('a', 'c')).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' });
    expect(writes).toHaveLength(1);
  });

  it('reads values that SQL wrote as text, and refuses such keys', async () => {
    const db = new VolumeLevel(client, 'mixed');
    await db.open();
    await client.execute("INSERT INTO mixed VALUES (CAST('a' AS BLOB), 'text')");
    expect(await db.iterator().all()).toEqual([['a', 'text']]);
    await client.execute("INSERT INTO mixed VALUES ('b', 'text')");
    await expect(db.keys().all()).rejects.toThrow(/not a blob/);
  });
});
