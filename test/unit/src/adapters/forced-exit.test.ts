import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';

const BUILT = new URL('../../../../dist/cli/process/serve.js', import.meta.url);
/** Opening a pipe without a writer blocks a thread of the pool, as a hung disk does. */
const BLOCK = "(await import('node:fs')).open(process.argv[2], () => {});";
const OLD_NODE = 'delete process.execve;';

it.each([
  ['while a thread is stuck', BLOCK, 'execve' in process ? 1 : 'SIGKILL'],
  ['while a thread is stuck, without execve', OLD_NODE + BLOCK, 'SIGKILL'],
  ['with its exit code, without execve', OLD_NODE, 1],
])('a server with a bug ends %s', { timeout: 30_000 }, async (_, prelude, ending) => {
  const folder = mkdtempSync(join(tmpdir(), 'tidemark-exit-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const pipe = join(folder, 'pipe');
  execFileSync('mkfifo', [pipe]);
  const script = `${prelude}
    const { serve } = await import(process.argv[1]);
    process.on('exit', () => console.log('cleaned up'));
    await serve('storage-node', { log: (_, text) => console.log(text) }, {}, async () => {
      setTimeout(() => { throw new Error('a bug'); });
      return { ready: { ready: true } };
    });`;
  const child = spawn(process.execPath, ['--input-type=module', '-e', script, BUILT.href, pipe]);
  onTestFinished(() => void child.kill('SIGKILL'));
  const [[code, signal], output] = await Promise.all([once(child, 'exit'), child.stdout.toArray()]);
  expect(code ?? signal).toBe(ending);
  expect(output.join('')).toContain('the process is exiting because of a bug\ncleaned up\n');
});
