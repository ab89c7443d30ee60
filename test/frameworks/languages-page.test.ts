/** Runs the examples of docs/guides/languages.md as written, behind a load balancer with two compute nodes. */
import { execFile, spawnSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { delimiter } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeEach, expect, it, onTestFinished } from 'vitest';
import { startEngineServer } from '../support/clients/engine-server.ts';
import { startTestServer } from '../support/clients/hrana-server.ts';
import { postJson } from '../support/clients/raw-clients.ts';
import { startBalancer } from '../support/network/balancer.ts';

const PAGE = readFileSync(new URL('../../docs/guides/languages.md', import.meta.url), 'utf8');
const NODE = [process.execPath, '--input-type=module', '-e'];
/** CI names the folders of its pinned programs. */
const PATH = [process.env.TIDEMARK_TEST_CLIENT_PATH, process.env.PATH].filter(Boolean).join(delimiter);
const env = { ...process.env, PATH, no_proxy: '127.0.0.1' };

function has(name: string, isInstalled = spawnSync(name, ['--version'], { env }).status === 0): boolean {
  if (!isInstalled && process.env.CI !== undefined) throw new Error(`${name} is not installed.`);
  if (!isInstalled) console.warn(`Skipping the examples that need ${name}, which is not installed.`);
  return isInstalled;
}

const hasPackages = has(
  'Knex or TypeORM (`npm ci --prefix test/frameworks`)',
  existsSync(new URL('node_modules/typeorm', import.meta.url)),
);
const urls = ['', ''];
const balancer = await startBalancer(urls);
const optionsOf = (name: string) => ({
  publicUrl: balancer.url,
  member: { incarnation: `${name}~00000001`, secret: 'of the cluster' },
});
const first = await startEngineServer(optionsOf('first'));
const second = await startTestServer({ ...optionsOf('second'), engine: first.engine });
urls.splice(0, 2, first.url, second.url);

const query = async (...statements: string[]) =>
  (await postJson(first.url, { statements })).body.at(-1).results.rows.flat();

function example(heading: string, url = balancer.url): string {
  const [, code] = new RegExp(`^## ${heading}\n.*?^\`{3}\\w+\n(.*?)^\`{3}`, 'ms').exec(PAGE)!;
  return code!.replace('127.0.0.1:8080', new URL(url).host);
}

async function run([command, ...args]: readonly string[], code: string): Promise<void> {
  const { stdout } = await promisify(execFile)(command!, [...args, code], { cwd: import.meta.dirname, env });
  expect(stdout).toContain('hello');
  expect(await query('SELECT body FROM note')).toContain('hello');
}

beforeEach(async () => void (await query('DROP TABLE IF EXISTS tag', 'DROP TABLE IF EXISTS note')));
afterAll(async () => {
  for (const part of [balancer, second, first]) await part.close();
});

it.runIf(has('curl'))('curl', () => run(['sh', '-c'], example('curl')));

it.runIf(has('python3'))('Python', () => run(['python3', '-c'], example('Python')));

it.runIf(hasPackages).each([
  ['@libsql/sqlite3', 'sqlite3', 'ws'],
  ['libsql', 'better-sqlite3', 'http'],
])('Knex with %s, whose alter() keeps the child rows', async (driver, dialect, scheme) => {
  await query(
    'CREATE TABLE note (id INTEGER PRIMARY KEY, body TEXT)',
    'CREATE TABLE tag (note REFERENCES note ON DELETE CASCADE)',
    "INSERT INTO note VALUES (1, 'old')",
    'INSERT INTO tag VALUES (1)',
  );
  const code = example('Knex').replace('@libsql/sqlite3', driver).replace('/sqlite3/', `/${dialect}/`);
  await run(NODE, code.replace('ws:', `${scheme}:`));
  expect(await query('PRAGMA foreign_keys')).toEqual([1]);
  expect(await query('SELECT * FROM tag')).toEqual([1]);
});

it.runIf(hasPackages)('Knex with a setting in the URL', async () => {
  const code = example('Knex').replace('/main', '/main~query_only=on');
  await expect(run(NODE, code)).rejects.toThrow('SQLITE_READONLY');
});

it.runIf(hasPackages)('TypeORM', () => run(NODE, example('TypeORM')));

it.runIf(hasPackages)('TypeORM without --public-url is told of the parameter, which works', async () => {
  const server = await startTestServer({ engine: first.engine });
  const proxy = await startBalancer([server.url]);
  onTestFinished(() => proxy.close().then(() => server.close()));
  const code = example('TypeORM', proxy.url);
  await run(NODE, code.replace('/main', `/main?tidemark-origin=${proxy.url}`));
  await expect(run(NODE, code)).rejects.toThrow(/--public-url.*\?tidemark-origin=/);
});
