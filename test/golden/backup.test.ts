/**
 * Every later release must restore a backup of format 1. This one began unencrypted and continued encrypted,
 * across a snapshot, a backtrack and a restart.
 */
import { execFile } from 'node:child_process';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { createClient } from '@libsql/client';
import { expect, it } from 'vitest';
import { DirectoryStore } from '../../src/adapters/object-store/directory-store.ts';
import { MAIN } from '../support/processes/real-cluster.ts';

/** Objects by key, in base64. */
const FIXTURES = ['backup-v1.json', 'backup-index-v1.json'];

it.for([
  ['main@both', 'Lisbon,Porto'],
  ['main', 'Lisbon,Faro'],
  // Only the backup index has this opening.
  ['main@lsn:30000005', 'Lisbon,Faro'],
] as const)('restores %s', async ([pointInTime, cities], { onTestFinished }) => {
  const folder = await mkdtemp(join(tmpdir(), 'tidemark-golden-'));
  onTestFinished(() => rm(folder, { recursive: true }));
  const store = new DirectoryStore(folder);
  for (const name of FIXTURES) {
    const path = join(import.meta.dirname, '../fixtures', name);
    const objects = JSON.parse(await readFile(path, 'utf8')) as Record<string, string>;
    for (const [key, text] of Object.entries(objects)) await store.put(key, Buffer.from(text, 'base64'));
  }
  const file = join(folder, 'restored');
  const env = { ...process.env, TIDEMARK_ENCRYPTION_KEY: '01'.repeat(32) };
  await promisify(execFile)(process.execPath, [MAIN, 'restore', folder, pointInTime, '--file', file], {
    env,
  });
  const db = createClient({ url: `file:${file}` });
  expect((await db.execute('SELECT group_concat(name) FROM city')).rows[0]?.[0]).toBe(cities);
  db.close();
});
