/** Files with vector indexes, on their way from libSQL to Tidemark and back. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { applyPatches } from '../../../../../compute-node/features/import/patches.ts';
import type { CheckSetup } from '../../../../../compute-node/features/import/messages.ts';
import { checkDatabase } from '../../../../../compute-node/features/import/check-database.ts';
import { decryptSectors, newScratchKey } from '../../../../../src/adapters/encryption/scratch-file.ts';
import { PAGE_SIZE_BYTES } from '../../../../../src/base/limits.ts';
import { toPageNumber } from '../../../../../src/log/lsn.ts';
import { CoreHarness } from '../../../../support/engine/core-harness.ts';
import { readDatabase, writeDatabase } from '../../../../support/sqlite/database-files.ts';
import { MemoryVolume } from '../../../../support/engine/memory-volume.ts';

const folder = mkdtempSync(join(tmpdir(), 'tidemark-vectors-'));
afterAll(() => rmSync(folder, { recursive: true }));
let files = 0;
const newPath = (): string => join(folder, `${++files}.db`);

const SONGS = `
  CREATE TABLE song (name, sound F32_BLOB(2));
  INSERT INTO song VALUES ('a', vector('[1,0]')), ('b', vector('[5,5]')), ('c', vector('[0,9]'));
  CREATE INDEX near ON song (libsql_vector_idx(sound, 'max_neighbors=4'));
  CREATE INDEX some ON song (libsql_vector_idx(sound, 'metric=l2')) WHERE name <> 'b';`;
const SEARCH = "SELECT id FROM vector_top_k(?, '[0,1]', 5)";

/** Returns the database as it would enter a volume. */
async function check(filePath: string, setup: Partial<CheckSetup> = {}) {
  const result = await checkDatabase({
    kind: 'check',
    filePath,
    scratch: null,
    convertTo: null,
    isThorough: true,
    isPartial: false,
    ...setup,
  });
  if (result.kind !== 'fits') throw new Error(result.why);
  const { convertTo } = setup;
  const source = convertTo
    ? decryptSectors(convertTo.key, readFileSync(convertTo.path), 0)
    : readFileSync(filePath);
  const bytes = new Uint8Array(result.pages * PAGE_SIZE_BYTES);
  bytes.set(source.subarray(0, bytes.length));
  applyPatches(result.patches, bytes, 0);
  const path = newPath();
  writeFileSync(path, bytes);
  return { ...result, path };
}

async function open(path: string): Promise<(sql: string, ...args: string[]) => unknown[]> {
  const bytes = readFileSync(path);
  const volume = new MemoryVolume();
  const changes = Array.from({ length: bytes.length / PAGE_SIZE_BYTES }, (_, i) => ({
    page: toPageNumber(i + 1),
    kind: 'image' as const,
    body: new Uint8Array(bytes.subarray(i * PAGE_SIZE_BYTES, (i + 1) * PAGE_SIZE_BYTES)),
  }));
  volume.submit({ changes });
  const harness = await CoreHarness.create({ volume });
  const connection = harness.connect();
  return (sql, ...args) => harness.rows(connection, sql, ...args).flat();
}

describe("libSQL's vector indexes", () => {
  it.each([
    ['4 KiB pages', '', false],
    ['8 KiB pages', 'PRAGMA page_size = 8192;', true],
  ])('are rebuilt in a file with %s, without their shadow tables', async (_, pragma, isConverted) => {
    const convertTo = isConverted ? { path: newPath(), key: newScratchKey() } : null;
    const { path, notes } = await check(writeDatabase(newPath(), pragma + SONGS), { convertTo });
    expect(notes).toEqual([]);
    const query = await open(path);
    expect(query('SELECT name FROM sqlite_schema ORDER BY name')).toEqual(['near', 'some', 'song']);
    query("INSERT INTO song VALUES ('d', vector('[1,4]'))");
    expect(query(SEARCH, 'near')).toEqual([3n, 4n, 2n, 1n]);
    expect(query(SEARCH, 'some')).toEqual([1n, 4n, 3n]);
    expect(query('PRAGMA integrity_check')).toEqual(['ok']);
  });

  it('are refused by a search if they were not rebuilt, instead of finding nothing', async () => {
    const query = await open(writeDatabase(newPath(), SONGS));
    expect(() => query(SEARCH, 'near')).toThrow('was built by libSQL');
  });

  it('are skipped with a note if they cannot be built here', async () => {
    const script =
      "CREATE TABLE t (v F1BIT_BLOB(2)); CREATE INDEX bits ON t (libsql_vector_idx(v, 'metric=l2'))";
    const { path, notes } = await check(writeDatabase(newPath(), script));
    expect(notes).toEqual([expect.stringMatching(/^index bits of table t was skipped: .*l2 distance/)]);
    expect(readDatabase(path, 'SELECT name FROM sqlite_schema')).toEqual([['t']]);
  });
});

describe("a file with Tidemark's vector indexes", () => {
  const exported = async (): Promise<string> => (await check(writeDatabase(newPath(), SONGS))).path;

  it('passes the check of a restore unchanged', async () => {
    const { patches, notes } = await check(await exported());
    expect([patches.byOffset.size, notes]).toEqual([0, []]);
  });

  it('fails that check if an index differs from its table', async () => {
    const path = await exported();
    const bytes = readFileSync(path);
    const vector = Buffer.from(new Float32Array([5, 5]).buffer);
    bytes.writeFloatLE(6, bytes.indexOf(Buffer.concat([Buffer.from('b'), vector])) + 1);
    writeFileSync(path, bytes);
    await expect(check(path)).rejects.toThrow('missing from index near');
  });

  it('is readable in libSQL, and writable once the indexes are dropped', async () => {
    const path = await exported();
    const scan = "SELECT name FROM song ORDER BY vector_distance_cos(sound, '[0,1]')";
    expect(readDatabase(path, scan).flat()).toEqual(['c', 'b', 'a']);
    const insert = "INSERT INTO song VALUES ('d', vector('[1,4]'))";
    expect(() => writeDatabase(path, insert)).toThrow();
    writeDatabase(
      path,
      `DROP INDEX near; DROP INDEX some; ${insert}; CREATE INDEX near ON song (libsql_vector_idx(sound))`,
    );
    expect(readDatabase(path, "SELECT id FROM vector_top_k('near', '[0,1]', 2)").flat()).toEqual([3, 4]);
  });
});
