/** Masks a database that libSQL's SQLite has written, and runs the same mask in that SQLite. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { Readable } from 'node:stream';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import Database from 'libsql';
import { expect, onTestFinished } from 'vitest';
import { openPages } from '../../../compute-node/engine/database-file/page-file.ts';
import { maskDatabase } from '../../../compute-node/features/mask/mask-database.ts';
import { newScratchKey, receiveScratch } from '../../../src/adapters/encryption/scratch-file.ts';
import { putStamp } from '../../../compute-node/engine/database-file/sqlite-stamp.ts';
import { NEWEST_SQLITE } from '../../../compute-node/engine/wasm/sqlite-builds.ts';

export const numbers = (count: number) =>
  `WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ${count})`;

/**
 * Returns the masked copy, and the source after the same mask in the other SQLite. `findings` are those of the first
 * attempt. Each further attempt accepts what the refusal before it has named.
 */
export async function mask(
  schema: string,
  sql: string,
  removedValuesBytes?: number,
  accepted: string[] = [],
) {
  const folder = mkdtempSync(join(tmpdir(), 'tidemark-masks-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const path = join(folder, 'source.db');
  const plain = new Database(path);
  plain.exec(`PRAGMA secure_delete=OFF; PRAGMA synchronous=OFF; ${schema}`);
  const masked = { path: `${path}.out`, key: newScratchKey() };
  const scratchLimits = { tempDirectory: folder, tempBytes: null };
  const attempt = async () => {
    for (const end of ['in', 'out']) rmSync(`${path}.${end}`, { force: true });
    // A volume's copy has a stamp, which chooses the SQLite that masks it.
    const bytes = readFileSync(path);
    if (bytes.length > 0) putStamp(bytes, NEWEST_SQLITE);
    const original = { path: `${path}.in`, ...(await receiveScratch(Readable.from([bytes]), `${path}.in`)) };
    const setup = {
      kind: 'mask',
      original,
      masked,
      sql,
      accepted,
      foreignKeys: true,
      scratchLimits,
    } as const;
    return maskDatabase(setup, null, removedValuesBytes);
  };
  let result = await attempt();
  const [, found] = (result.kind === 'refused' && /reveal private values: (.*)/s.exec(result.message)) || [];
  while (result.kind === 'refused' && result.nextStep.includes('--accept')) {
    const names = [...result.nextStep.matchAll(/--accept ([\w.:]*\w)/g)].map(([, name]) => name!);
    expect(names.filter((name) => !accepted.includes(name))).not.toEqual([]);
    accepted.push(...names);
    result = await attempt();
  }
  if (result.kind === 'refused') throw new Error(`${result.code}: ${result.message}`);
  const pages = await openPages(masked.path, masked.key);
  const bytes = Buffer.from(await pages.read(1, result.pages));
  await pages.close();
  writeFileSync(`${path}.copy`, bytes);
  plain.exec(`PRAGMA foreign_keys=ON; ${sql.replace('VACUUM;', '')}`);
  const copy = new Database(`${path}.copy`);
  const rows = (db: typeof copy, query: string) => db.prepare(query).raw().all();
  expect(rows(copy, 'PRAGMA integrity_check')).toEqual([['ok']]);
  return {
    bytes,
    plainBytes: readFileSync(path),
    warnings: result.warnings,
    findings: found?.split('; ') ?? [],
    rows: (query: string) => rows(copy, query),
    expectSame: (query: string) => expect(rows(copy, query), query).toEqual(rows(plain, query)),
  };
}
