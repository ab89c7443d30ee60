/**
 * Whichever object of a backup is missing, truncated or damaged, a restore gives the right rows or fails.
 * These tests need no cluster.
 */
import { execFile } from 'node:child_process';
import { mkdtemp, readdir, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createClient } from '@libsql/client';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { openArchive } from '../../../../compute-node/features/backup/archive/archive.ts';
import { MasterKeys, masterKey } from '../../../../src/adapters/encryption/master-keys.ts';
import { DirectoryStore } from '../../../../src/adapters/object-store/directory-store.ts';
import { MAIN } from '../../../support/processes/real-cluster.ts';

const FIXTURE = join(import.meta.dirname, '../../../fixtures/backup-v1.json');
const KEY = Buffer.alloc(32, 1);
const objects = JSON.parse(await readFile(FIXTURE, 'utf8')) as Record<string, string>;
let folder: string;
let store: DirectoryStore;

beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), 'tidemark-damage-'));
  store = new DirectoryStore(join(folder, 'store'));
  for (const [key, text] of Object.entries(objects)) await store.put(key, Buffer.from(text, 'base64'));
});

afterEach(() => rm(folder, { recursive: true }));

function tidemark(...args: string[]): Promise<{ readonly code: unknown; readonly text: string }> {
  const env = { ...process.env, TIDEMARK_ENCRYPTION_KEY: KEY.toString('hex') };
  return new Promise((resolve) =>
    execFile(process.execPath, [MAIN, ...args], { cwd: folder, env }, (error, stdout, stderr) =>
      resolve({ code: error?.code ?? 0, text: stdout + stderr }),
    ),
  );
}

function keyOf(part: string): string {
  return Object.keys(objects).findLast((key) => key.includes(part)) as string;
}

async function cities(): Promise<unknown> {
  const db = createClient({ url: `file:${join(folder, 'out.db')}` });
  const { rows } = await db.execute('SELECT group_concat(name) FROM city');
  db.close();
  return rows[0]?.[0];
}

it.each([
  ['the base', '_base_', /no complete base copy/],
  ['the first log', '_log_0_0_', /is missing a piece.*main@lsn:0,/s],
  ['a middle log', '_log_0_3_', /is missing a piece.*main@lsn:3,/s],
  ['a part of a copy', '/parts/', /is missing.*lsn:10000004/s],
  ['the last log', '_log_', /is missing a piece.*main@lsn:20000004,/s],
])('fails without %s, and names what can be restored', { timeout: 120_000 }, async (_, part, message) => {
  await store.delete(keyOf(part));
  const failure = { code: 1, text: expect.stringMatching(message) };
  expect(await tidemark('restore', 'store', 'main', '--file', 'out.db')).toEqual(failure);
  expect(await readdir(folder)).toEqual(['store']);
  expect((await tidemark('backup', 'verify', 'store')).code).toBe(1);
});

it('restores the earlier state when it is asked for', { timeout: 120_000 }, async () => {
  await store.delete(keyOf('_rewind_'));
  expect((await tidemark('restore', 'store', 'main@lsn:10000004', '--file', 'out.db')).code).toBe(0);
  expect(await cities()).toBe('Lisbon,Porto');
});

it('warns about a damaged label, and takes no snapshot from an older one', { timeout: 120_000 }, async () => {
  await store.put(keyOf('/labels/'), Uint8Array.of(1));
  const warning = expect.stringContaining('label is damaged');
  expect(await tidemark('restore', 'store', 'main', '--file', 'out.db')).toEqual({ code: 0, text: warning });
  expect(await cities()).toBe('Lisbon,Faro');
  expect(await tidemark('backup', 'verify', 'store')).toEqual({ code: 1, text: warning });
  expect((await tidemark('restore', 'store', 'main@both', '--file', 'both.db')).code).toBe(1);
});

it('verifies pieces that the newest state does not need', { timeout: 120_000 }, async () => {
  const { archive } = await openArchive(store.url, new MasterKeys([masterKey(KEY)]));
  const [survey] = await archive.survey('main');
  const to = survey?.catalogue.newest;
  if (survey === undefined || to == null) throw new Error('the fixture has no backup');
  // This second base, of an empty database, is all that the newest state needs.
  await survey.archive.putCopy({ kind: 'base', from: to, to }, 'copy', []);
  expect((await tidemark('backup', 'verify', 'store')).code).toBe(0);
  await store.put(keyOf('/parts/'), Uint8Array.of(1));
  const failure = { code: 1, text: expect.stringMatching(/parts.* is damaged/) };
  expect(await tidemark('backup', 'verify', 'store')).toEqual(failure);
});
