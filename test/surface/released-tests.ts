/**
 * `npm run test:released -- COMMIT [VITEST ARGUMENTS]` runs a release's client-facing tests against this checkout. The
 * test files and the manual, whose commands some of them run, are the release's. The product and the harnesses are today's.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, relative } from 'node:path';

const ROOT = join(import.meta.dirname, '../..');
const CLIENT_FACING = [
  'test/{e2e,frameworks,smoke}/**/*.test.ts',
  'test/integration/tenants/*.test.ts',
  'test/integration/{cli,hrana,http,native}-*.test.ts',
  'test/integration/{access,backup,behind-balancer,changes,concurrent-transactions,connection-settings,embedded-replicas,health,migrate,previews,sessions-across-nodes,settings-across-moves}.test.ts',
];
/** These tests build and pack their own checkout. */
const EXCLUDED = ['test/e2e/{package,readme}.test.ts', '**/node_modules/**'];
const TODAYS = [
  'package.json',
  'proto',
  'src',
  'storage-node',
  'compute-node',
  'client',
  'cli',
  'bench',
  'test/support',
];

const [commit, ...vitestArguments] = process.argv.slice(2);
if (commit === undefined) throw new Error('Name a release: npm run test:released -- COMMIT');
const folder = mkdtempSync(join(tmpdir(), 'tidemark-released-'));
try {
  assemble(commit);
  const vitest = [join(ROOT, 'node_modules/vitest/vitest.mjs'), 'run', ...vitestArguments];
  process.exitCode = spawnSync(process.execPath, vitest, { cwd: folder, stdio: 'inherit' }).status ?? 1;
} finally {
  rmSync(folder, { recursive: true, force: true });
}

function assemble(release: string): void {
  git('archive', '--output', join(folder, 'release.tar'), release);
  execFileSync('tar', ['-xf', 'release.tar'], { cwd: folder });
  for (const path of [...TODAYS, 'dist']) cpSync(join(ROOT, path), join(folder, path), { recursive: true });
  for (const path of ['node_modules', 'test/frameworks/node_modules'])
    if (existsSync(join(ROOT, path))) symlinkSync(join(ROOT, path), join(folder, path));
  // A module that has moved since is found at its old path too.
  for (const line of git(
    'diff',
    '-l0',
    '-M',
    '--diff-filter=R',
    '--name-status',
    release,
    '--',
    ...TODAYS,
  ).split('\n')) {
    const [, from = '', to = ''] = line.split('\t');
    if (from.endsWith('.ts'))
      writeFileSync(join(folder, from), `export * from './${relative(dirname(from), to)}';\n`);
  }
  mkdirSync(join(folder, 'build'));
  const test = {
    include: CLIENT_FACING,
    exclude: EXCLUDED,
    testTimeout: 300_000,
    hookTimeout: 300_000,
    expect: { poll: { timeout: 60_000 } },
    env: { NODE_COMPILE_CACHE: join(folder, 'build/compile-cache') },
    experimental: { viteModuleRunner: false, nodeLoader: false },
  };
  writeFileSync(join(folder, 'vitest.config.ts'), `export default ${JSON.stringify({ test })};\n`);
}

function git(...words: readonly string[]): string {
  return execFileSync('git', words, { cwd: ROOT, encoding: 'utf8' });
}
