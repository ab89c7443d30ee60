/** A data directory and its copy are independent databases, whenever the copy was made. */
import { cpSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import type { Client } from '../../client/open.ts';
import { builtPackage } from '../support/clients/built-package.ts';

const tags = async (db: Client) =>
  (await db.execute('SELECT tag FROM note ORDER BY 1')).rows.map(({ tag }) => tag);

it('keeps a copy apart from its running original, even with the lock and the address of its keeper', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'tidemark-test-'));
  const running = new Set<Client>();
  onTestFinished(async () => {
    await Promise.all([...running].map((db) => db.close()));
    rmSync(folder, { recursive: true, force: true });
  });
  const { open } = await builtPackage();
  const opened = async (name: string): Promise<Client> => {
    const db = await open({ directory: join(folder, name), storageProcesses: 1, deadlineFactor: 2 });
    running.add(db);
    return db;
  };
  const close = (db: Client) => running.delete(db) && db.close();
  const copyFile = (name: string) =>
    cpSync(join(folder, 'original', name), join(folder, 'copy', name), { recursive: true });

  const first = await opened('original');
  await first.executeMultiple("CREATE TABLE note(tag); INSERT INTO note VALUES ('both')");
  await close(first);
  copyFile('.');
  const original = await opened('original');
  for (const name of ['up.lock', 'programs.json']) copyFile(name);
  const copy = await opened('copy');
  await copy.execute("INSERT INTO note VALUES ('copy')");
  await original.execute("INSERT INTO note VALUES ('original')");
  expect(await tags(copy)).toEqual(['both', 'copy']);
  await close(copy);
  await close(original);
  expect(await tags(await opened('original'))).toEqual(['both', 'original']);
});
