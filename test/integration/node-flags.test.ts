/** `open()` starts its threads and processes, whichever flags Node.js has for the program. */
import { execFile } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it, onTestFinished } from 'vitest';

const PROGRAM = `import('tidemark').then(async ({ open }) => {
  const db = await open({ directory: process.argv[1], storageProcesses: 1, deadlineFactor: 4 });
  await db.execute("CREATE TABLE t AS SELECT 'stored' AS a");
  console.log((await db.execute('SELECT a FROM t')).rows[0].a);
  await db.close();
})`;

it.each([
  [['--input-type=module', '--max-old-space-size=1024'], ''],
  [[], '--input-type commonjs'],
])('opens a directory with the flags %j and NODE_OPTIONS=%j', async (flags, options) => {
  const directory = await mkdtemp(join(tmpdir(), 'tidemark-flags-'));
  onTestFinished(() => rm(directory, { recursive: true, maxRetries: 5 }));
  const { stdout } = await promisify(execFile)(process.execPath, [...flags, '-e', PROGRAM, directory], {
    cwd: import.meta.dirname,
    env: { ...process.env, NODE_OPTIONS: options },
  });
  expect(stdout).toBe('stored\n');
});
