/**
 * Tests the package as users get it: what npm packs, and that it can be imported and required by its name.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { cpSync, mkdtempSync, readFileSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join, relative, resolve } from 'node:path';
import { beforeAll, expect, it } from 'vitest';
import { installPackage } from '../support/processes/installed-package.ts';

const ROOT = resolve(import.meta.dirname, '../..');

/** The files that npm packs. */
let paths: readonly string[];

beforeAll(() => {
  const packed = execFileSync('npm', ['pack', '--dry-run', '--json', '--ignore-scripts'], { cwd: ROOT });
  const [{ files }] = JSON.parse(packed.toString()) as [{ files: readonly { path: string }[] }];
  paths = files.map(({ path }) => path);
});

it('packs the command, the module, its types, the console and the protocol definitions', () => {
  const { bin, exports } = JSON.parse(readFileSync(resolve(ROOT, 'package.json'), 'utf8'));
  const named = [bin.tidemark, exports['.'].types, exports['.'].default].map((path) =>
    path.replace('./', ''),
  );
  expect(paths).toEqual(
    expect.arrayContaining([
      ...named,
      'dist/proto/tidemark.proto',
      'dist/console/index.html.gz',
      'dist/compute-node/features/vectors/kernel.wasm',
    ]),
  );
  expect(paths.filter((path) => /^dist\/\.|\.ts$/.test(path) && !path.endsWith('.d.ts'))).toEqual([]);
});

it('packs of the benchmarks only what the quorum benchmark needs', () => {
  const needed = new Set(
    ['suites/quorum', 'runner', 'floor/node', 'children/delay-proxy'].map((name) => `bench/${name}`),
  );
  for (const module of needed) {
    for (const [, path = ''] of readFileSync(join(ROOT, `${module}.ts`), 'utf8').matchAll(
      /from '(\.[^']*)\.ts'/g,
    )) {
      const imported = join(module, '..', path);
      if (imported.startsWith('bench/')) needed.add(imported);
    }
  }
  const packed = paths.filter((path) => path.includes('bench/') && !path.endsWith('.map'));
  expect(packed.sort()).toEqual([...needed].map((module) => `dist/${module}.js`).sort());
  expect(packed.filter((path) => path.includes('/suites/'))).toEqual(['dist/bench/suites/quorum.js']);
});

it('needs DuckDB and the MCP SDK only for their commands, which say how to install them', ({
  onTestFinished,
}) => {
  const folder = mkdtempSync(join(tmpdir(), 'tidemark-installed-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const { main, install } = installPackage(folder);
  const env = { ...process.env, NODE_PATH: '', XDG_CACHE_HOME: folder };
  const run = (...args: string[]) =>
    spawnSync(process.execPath, [main, ...args], {
      env,
      encoding: 'utf8',
      input: '',
    });
  expect(run('--help')).toMatchObject({ status: 0, stdout: expect.stringContaining('analyze') });
  expect(run('analyze')).toMatchObject({
    status: 1,
    stderr: expect.stringContaining('npm install @duckdb/node-api'),
  });
  expect(run('mcp')).toMatchObject({
    status: 1,
    stdout: '',
    stderr: expect.stringContaining('npm install @modelcontextprotocol/server'),
  });
  install('@modelcontextprotocol/server');
  expect(run('mcp')).toMatchObject({ status: 0, stdout: '', stderr: '' });
  install('@duckdb/node-api');
  expect(run('analyze', '--url', '127.0.0.1:1').stderr).toContain('cannot reach a compute node');
});

it('can be imported and required', async () => {
  const required = createRequire(import.meta.url)('tidemark') as object;
  expect(Object.keys(required).sort()).toEqual([
    'LibsqlBatchError',
    'LibsqlError',
    'concurrentTransaction',
    'isConflict',
    'migrate',
    'open',
    'retryOnConflict',
  ]);
  const name = 'tidemark';
  expect(Object.keys((await import(name)) as object)).toEqual(expect.arrayContaining(Object.keys(required)));
});

it('has types that a strict compiler accepts, without those of Node.js or of the engine', ({
  onTestFinished,
}) => {
  const folder = mkdtempSync(join(tmpdir(), 'tidemark-types-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const entry = JSON.stringify(join(ROOT, 'dist/client/open.js'));
  writeFileSync(join(folder, 'app.mts'), `import { open } from ${entry};\nawait using db = await open();\n`);
  const options = ['--strict', '--noEmit', '--module', 'nodenext', '--target', 'es2022', '--listFiles'];
  const compiler = join(ROOT, 'node_modules/typescript/bin/tsc');
  const listed = execFileSync(process.execPath, [compiler, ...options, 'app.mts'], {
    cwd: folder,
    encoding: 'utf8',
  });
  const own = listed.split('\n').map((path) => relative(join(ROOT, 'dist'), resolve(folder, path)));
  expect(own.filter((path) => !path.startsWith('..')).sort()).toEqual([
    ...[
      'config',
      'errors',
      'features/backup/types',
      'features/changes/types',
      'features/exports',
      'features/migrate/api',
      'features/migrate/formats/api',
      'features/migrate/migrate',
      'features/models/types',
      'open',
      'retry',
      'types',
    ].map((name) => `client/${name}.d.ts`),
    'compute-node/features/changes/format/events.d.ts',
    'src/adapters/logger.d.ts',
  ]);
});

it('exports tidemark/level, with types that accept both clients, and packs no unused declaration', async ({
  onTestFinished,
}) => {
  const name = 'tidemark/level';
  expect(Object.keys((await import(name)) as object)).toEqual(['VolumeLevel']);
  const folder = realpathSync(mkdtempSync(join(tmpdir(), 'tidemark-types-')));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const installed = join(folder, 'node_modules/tidemark');
  const declarations = paths.filter((path) => path.endsWith('.d.ts'));
  for (const path of ['package.json', ...declarations]) cpSync(join(ROOT, path), join(installed, path));
  for (const other of ['@libsql', '@types', 'abstract-level'])
    symlinkSync(join(ROOT, 'node_modules', other), join(folder, 'node_modules', other));
  const program = `import { createClient } from '@libsql/client';
    import { open } from 'tidemark';
    import { VolumeLevel } from 'tidemark/level';
    const counts = new VolumeLevel<string, number>(await open(), 'counts', { valueEncoding: 'json' });
    export const count: number | undefined = await counts.get('a');
    export const keys: string[] = await new VolumeLevel(createClient({ url: '' })).sublevel('b').keys().all();`;
  writeFileSync(join(folder, 'app.mts'), program);
  const options =
    '--listFiles --skipLibCheck false --strict --noEmit --module nodenext --target es2022 --types node'.split(
      ' ',
    );
  const compiler = join(ROOT, 'node_modules/typescript/bin/tsc');
  const { stdout, status } = spawnSync(process.execPath, [compiler, ...options, 'app.mts'], { cwd: folder });
  const lines = String(stdout).trim().split('\n');
  expect({ errors: lines.filter((line) => !/\.[cm]?ts$/.test(line)), status }).toEqual({
    errors: [],
    status: 0,
  });
  const used = lines.map((path) => relative(installed, resolve(folder, path)));
  expect(used.filter((path) => !path.startsWith('..')).sort()).toEqual(declarations.sort());
});
