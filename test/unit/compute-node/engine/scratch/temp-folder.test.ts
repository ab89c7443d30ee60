import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { prepareTempDirectory } from '../../../../../compute-node/engine/scratch/temp-directory.ts';
import { makeTempFolder } from '../../../../../compute-node/engine/scratch/temp-folder.ts';
import { silentLogger } from '../../../../../src/adapters/logger.ts';

const BUILT = new URL('../../../../../dist/compute-node/engine/scratch/temp-folder.js', import.meta.url);

it('removes the folder of a killed process at the next start, and no other', async () => {
  const parent = mkdtempSync(join(tmpdir(), 'tidemark-folders-'));
  onTestFinished(() => rmSync(parent, { recursive: true }));
  mkdirSync(join(parent, 'tidemark-data'));
  const own = await makeTempFolder('tidemark-import-', parent);
  const script = `const { makeTempFolder } = await import(process.argv[1]);
    globalThis.folder = await makeTempFolder('tidemark-import-', process.argv[2]);
    (await import('node:fs')).writeFileSync(folder.path + '/upload', 'data');
    process.stdin.resume();
    console.log('ready');`;
  const child = spawn(process.execPath, ['--input-type=module', '-e', script, BUILT.href, parent]);
  onTestFinished(() => void child.kill('SIGKILL'));
  await once(child.stdout, 'data');

  await prepareTempDirectory(parent, silentLogger);
  expect(readdirSync(parent)).toHaveLength(3);
  child.kill('SIGKILL');
  await once(child, 'exit');
  await prepareTempDirectory(parent, silentLogger);
  expect(readdirSync(parent).sort()).toEqual(['tidemark-data', basename(own.path)]);
  await own.remove();
  expect(readdirSync(parent)).toEqual(['tidemark-data']);
});

it('keeps the lock of its own folder when it looks for abandoned ones', async () => {
  const parent = mkdtempSync(join(tmpdir(), 'tidemark-folders-'));
  onTestFinished(() => rmSync(parent, { recursive: true }));
  const own = await makeTempFolder('tidemark-restore-', parent);
  await prepareTempDirectory(parent, silentLogger);
  const script = "await (await import(process.argv[1])).removeAbandonedFolders('tidemark-', process.argv[2])";
  execFileSync(process.execPath, ['--input-type=module', '-e', script, BUILT.href, parent]);
  expect(readdirSync(parent)).toEqual([basename(own.path)]);
  await own.remove();
});

it.runIf(process.platform === 'linux' && existsSync('/dev/shm'))(
  'warns of a directory in memory',
  async () => {
    const warnings: string[] = [];
    const logger = { ...silentLogger, log: (_: string, message: string) => void warnings.push(message) };
    await prepareTempDirectory(import.meta.dirname, logger);
    await prepareTempDirectory('/dev/shm/not/created/yet', logger);
    expect(warnings).toEqual([
      expect.stringMatching(/^\/dev\/shm\/not\/created\/yet is in memory.*--temp-dir/),
    ]);
  },
);
