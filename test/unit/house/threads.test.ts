/**
 * Terminating a worker thread whose modules are in a top-level await can abort the whole process.
 * Any module may be loaded by a thread (an application may call `open()` in one), except the command.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { build, type BuildFailure, type BuildOptions } from 'esbuild';
import { expect, it } from 'vitest';

const root = resolve(import.meta.dirname, '../../..');
const sources = ['src', 'storage-node', 'compute-node', 'client', 'cli'].flatMap((folder) =>
  readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' })
    .filter((path) => path.endsWith('.ts') && !path.endsWith('.d.ts'))
    .map((path) => `${folder}/${path}`),
);

/** The files that have a top-level await. Any other build error is listed by its text. */
async function filesWithTopLevelAwait(options: BuildOptions): Promise<string[]> {
  const { errors } = await build({
    absWorkingDir: root,
    outdir: 'unused',
    write: false,
    format: 'esm',
    platform: 'node',
    logLevel: 'silent',
    supported: { 'top-level-await': false },
    ...options,
  }).catch((failure: BuildFailure) => failure);
  const found = errors.map(
    ({ text, location }) => (text.startsWith('Top-level await') ? location?.file : null) ?? text,
  );
  return [...new Set(found)];
}

it('only the command has a top-level await', async () => {
  expect(await filesWithTopLevelAwait({ entryPoints: sources })).toEqual(['cli/program.ts']);
});

it("every thread and every child that runs Node.js is protected from the program's flags", () => {
  const unprotected = sources.filter((path) => {
    const text = readFileSync(join(root, path), 'utf8');
    return text.includes('new Worker(') || (text.includes('execPath') && !text.includes('withoutNodeFlags('));
  });
  // The second only names the command.
  expect(unprotected).toEqual(['src/adapters/node-flags.ts', 'cli/features/machines/installed-command.ts']);
});

it('nothing that a worker thread loads has a top-level await, packages included', async () => {
  const entryPoints = sources.filter((path) => /\bparentPort\b/.test(readFileSync(join(root, path), 'utf8')));
  expect(entryPoints).toEqual(
    expect.arrayContaining(['compute-node/thread-main.ts', 'compute-node/features/backup/restore/worker.ts']),
  );
  expect(await filesWithTopLevelAwait({ entryPoints, bundle: true })).toEqual([]);
});
