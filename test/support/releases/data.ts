/**
 * Opens data that released builds wrote. For each release that changed what is on disk,
 * test/fixtures/make-data.mjs makes a folder with a cluster that lost power under load, and the release's
 * query results. The clock is days ahead, so the data is always older than any window. Snapshots and clones
 * must keep their content. Other history may be gone, but must never give a different result.
 */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, describe, expect, it, vi } from 'vitest';
import type { Client } from '../../../client/types.ts';
import { builtPackage } from '../clients/built-package.ts';
import { unpack } from '../processes/old-release.ts';
import type { ShiftedBuild } from './build.ts';
import { type Age, fixturesOf } from './list.ts';

interface Reply {
  /** A volume, or a point in time of one. */
  readonly volume: string;
  readonly sql: string;
  readonly rows: readonly unknown[][];
}

interface Responses {
  readonly encryptionKey?: string | null;
  /** The rows of `last_words` that were acknowledged before the power cut. */
  readonly lastWords: readonly number[];
  /** The results for points in time that only the volume's window retains. */
  readonly passing: readonly Reply[];
  readonly kept: readonly Reply[];
}

export function describeData(age: Age, build: ShiftedBuild): void {
  describe.each(fixturesOf('data', age))('data of %s', (_, fixture) => addTests(fixture, build));
}

function addTests(fixture: string, build: ShiftedBuild): void {
  const folder = mkdtempSync(join(tmpdir(), 'tidemark-old-'));
  let db: Client | null = null;
  afterEach(async () => {
    await db?.close();
    vi.unstubAllEnvs();
    rmSync(folder, { recursive: true, force: true });
  });

  const open = async (): Promise<Client> => {
    await db?.close();
    db = await (await builtPackage(build.dist)).open({
      directory: join(folder, 'data'),
      intMode: 'string',
      storageProcesses: 1,
    });
    return db;
  };
  const request = async (volume: string, sql: string): Promise<unknown[][]> =>
    ((await db?.volume(volume).execute(sql))?.rows ?? []).map((row) => Array.from(row));

  it('opens intact, accepts writes, and opens again', async () => {
    unpack(join(fixture, 'data.tar.br'), folder);
    const text = readFileSync(join(fixture, 'answers.json'), 'utf8');
    const { kept, passing, lastWords, encryptionKey } = JSON.parse(text) as Responses;
    vi.stubEnv('TIDEMARK_ENCRYPTION_KEY', encryptionKey ?? undefined);
    const readAll = async (): Promise<void> => {
      for (const { volume, sql, rows } of kept)
        expect(await request(volume, sql), `${volume}: ${sql}`).toEqual(rows);
      const found = new Set((await request('main', 'SELECT id FROM last_words')).map(([id]) => Number(id)));
      expect(lastWords.filter((id) => !found.has(id))).toEqual([]);
    };
    const readPassing = async (): Promise<void> => {
      for (const { volume, sql, rows } of passing) {
        const response = await request(volume, sql).catch((error: { code: string }) => error.code);
        if (response !== 'GONE') expect(response, volume).toEqual(rows);
      }
    };
    await open();
    await readAll();
    await readPassing();

    // Data that is derived from the old data coexists with it.
    await request('main', 'CREATE SNAPSHOT arrived');
    await request('main', 'CREATE CLONE today');
    await request('main', "CREATE CLONE again FROM main AT 'founded'");
    const writable = new Set(kept.map(({ volume }) => volume).filter((volume) => !volume.includes('@')));
    for (const volume of [...writable, 'today', 'again'])
      await db?.volume(volume).executeMultiple(`CREATE TABLE new(a); INSERT INTO new VALUES ('${volume}')`);
    // The clone inherits that `main` enforces no foreign keys.
    await request('today', 'INSERT INTO child VALUES (100, 12345)');
    await request('again', "UPDATE city SET name = 'changed' WHERE id <= 300");
    await request('ledger', "BACKTRACK ledger TO 'undone'");

    await open();
    const [ledger, others] = [
      kept.filter(({ volume }) => volume === 'ledger'),
      kept.filter(({ volume, sql }) => volume !== 'ledger' && !sql.includes('sqlite_schema')),
    ];
    for (const { volume, sql, rows } of others)
      expect(await request(volume, sql), `${volume}: ${sql}`).toEqual(rows);
    for (const { sql } of ledger)
      expect(await request('ledger', sql)).toEqual(await request('ledger@undone', sql));
    for (const volume of writable) {
      if (volume !== 'ledger') expect(await request(volume, 'SELECT a FROM new')).toEqual([[volume]]);
    }
    await readPassing();
    expect(await request('again', "SELECT count(*) FROM city WHERE name = 'changed'")).toEqual([['300']]);
    expect(await request('main@arrived', "SELECT count(*) FROM sqlite_schema WHERE name = 'new'")).toEqual([
      ['0'],
    ]);
  }, 600_000);
}
