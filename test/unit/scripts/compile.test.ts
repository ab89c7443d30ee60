import { spawnSync } from 'node:child_process';
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { putInPlace } from '../../../scripts/compile.mjs';

let folder: string;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'tidemark-compile-'));
});
afterEach(() => rmSync(folder, { recursive: true, force: true }));

function make(name: string, files: Readonly<Record<string, string>>): string {
  const made = join(folder, name);
  for (const [file, text] of Object.entries({ ...files, '.sources': name })) {
    mkdirSync(dirname(join(made, file)), { recursive: true });
    writeFileSync(join(made, file), text);
  }
  return made;
}

it('replaces changed files, leaves unchanged ones alone, and removes obsolete ones', () => {
  const dist = join(folder, 'dist');
  putInPlace(make('first', { 'cli/main.js': 'a', 'cli/gone.js': 'b', 'old/deep/gone.js': 'c' }), dist);
  const before = statSync(join(dist, 'cli/main.js'));
  putInPlace(make('second', { 'cli/main.js': 'a', 'cli/new.js': 'd' }), dist);
  expect(readdirSync(dist, { recursive: true }).sort()).toEqual([
    '.sources',
    'cli',
    'cli/main.js',
    'cli/new.js',
  ]);
  expect(statSync(join(dist, 'cli/main.js')).ino).toBe(before.ino);
  expect(readFileSync(join(dist, '.sources'), 'utf8')).toBe('second');
});

it('makes `npm pack` fail in a checkout that cannot be built', () => {
  for (const path of ['package.json', 'scripts', 'console/index.html', 'src/adapters/node-version.js'])
    cpSync(join(import.meta.dirname, '../../..', path), join(folder, path), { recursive: true });
  const env = { ...process.env, NODE_PATH: '', npm_config_update_notifier: 'false' };
  const { status, stderr } = spawnSync('npm', ['pack', '--dry-run'], { cwd: folder, env, encoding: 'utf8' });
  expect(stderr).toContain('Tidemark cannot be packed');
  expect(status).toBe(1);
});
