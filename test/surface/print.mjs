// @ts-check
/**
 * Prints the public interface of a build: node test/surface/print.mjs ROOT, where ROOT is a built checkout.
 *
 * Each line has a subject and its words; a line that begins with a space continues the previous one.
 *
 *   command   takes-N: accepts N arguments; --flag=V: takes a value; /NAME: its environment variable;
 *             leave-out-all: no option is required
 *   answer    a PATH in a response's JSON; [] stands for any element
 *
 * The package's type declarations follow at the end.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';

const WIDTH = 150;
const root = resolve(process.argv[2] ?? '.');
const dist = join(root, 'dist');
const main = join(dist, 'cli/main.js');

/** @type {Map<string, Set<string>>} */
const surface = new Map();

/** @param {string} subject @param {Iterable<string>} words */
function note(subject, words) {
  const known = surface.get(subject) ?? new Set();
  for (const word of words) known.add(word);
  surface.set(subject, known);
}

/** @param {string} text @param {RegExp} pattern */
const all = (text, pattern) => [...text.matchAll(pattern)].map((match) => match[1] ?? '');

// The package

/** Separates the members that a feature merges into an interface of the core from its other declarations. @param {string} text */
function splitMerged(text) {
  const [block = '', members = ''] = /^declare module .*\n.*\n([\s\S]*?) {4}\}\n\}\n/m.exec(text) ?? [];
  return { members: members.replace(/^ {4}/gm, ''), rest: text.replace(block, '') };
}

/** Returns the types as users see them: each interface whole, with the members that features add. */
function declarations() {
  const read = (/** @type {string} */ path) => readFileSync(join(dist, path), 'utf8');
  const logger = read('src/adapters/logger.d.ts').split('export interface LoggerOptions')[0] ?? '';
  const formats =
    read('client/features/migrate/formats/api.d.ts').match(/^export type (?:FormatName|Resolution)\b.*$/gm) ??
    [];
  const [changes, models, backup] = ['changes/types', 'models/types', 'backup/types'].map((name) =>
    splitMerged(read(`client/features/${name}.d.ts`)),
  );
  const types = read('client/types.d.ts')
    .replace('export interface Client {', (next) => changes?.rest + next)
    .replace('    [Symbol.asyncDispose]', (next) => changes?.members + next);
  const config = read('client/config.d.ts')
    .replace('    readonly overrideProtection', (next) => backup?.members + next)
    .replace('    readonly logger', (next) => models?.members + next);
  const functions = ['retry', 'features/migrate/api', 'open', 'features/migrate/migrate'].map((name) =>
    read(`client/${name}.d.ts`),
  );
  const client = [types, read('client/errors.d.ts'), config, models?.rest, backup?.rest, ...functions];
  return [logger, read('compute-node/features/changes/format/events.d.ts'), ...formats, ...client]
    .join('\n')
    .replace(/^(?:import|export(?: type)?) \{[^}]*\}.*\n/gm, '')
    .replace(/^(?:import|export \*) .*\n/gm, '')
    .replace(/^\s*\/\*\*[\s\S]*?\*\/\n/gm, '')
    .replace(/\n{2,}/g, '\n');
}

async function packageExports() {
  const { exports, bin } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
  note('package', [...Object.keys(exports), ...Object.keys(bin).map((name) => `bin:${name}`)]);
  note('exports', Object.keys(await import(pathToFileURL(join(dist, 'client/open.js')).href)));
  const level = pathToFileURL(join(dist, 'client/level/volume-level.js')).href;
  note('exports ./level', Object.keys(await import(level)));
}

// The command

/** @typedef {{ name(): string, commands: Command[], options: any[], registeredArguments: any[] }} Command */

/** Returns the command tree, as `main.js` builds it before it looks at its arguments. @returns {Promise<Command>} */
async function commandTree() {
  const { Command } = createRequire(main)('commander');
  process.exit = /** @type {any} */ (() => {});
  const program = new Promise((found) => {
    Command.prototype.parseAsync = async function parseAsync() {
      found(this);
    };
  });
  await import(pathToFileURL(main).href);
  return /** @type {Promise<Command>} */ (program);
}

/** @param {Command} command @param {string} path */
function reportCommand(command, path) {
  const places = command.registeredArguments;
  const least = places.filter(({ required }) => required).length;
  const most = places.some(({ variadic }) => variadic) ? least + 3 : places.length;
  const words = Array.from({ length: most - least + 1 }, (_, more) => `takes-${least + more}`);
  for (const { long, short, required, optional, description } of command.options) {
    const value = required ? '=V' : optional ? '=[V]' : '';
    const variable = /TIDEMARK_[A-Z_]+/.exec(description ?? '')?.[0];
    words.push(`${long}${value}${variable === undefined ? '' : `/${variable}`}`);
    if (short !== undefined) words.push(`${short}${value}`);
  }
  if (!command.options.some(({ mandatory }) => mandatory)) words.push('leave-out-all');
  note(`command ${path}`, words);
  for (const sub of command.commands) reportCommand(sub, `${path} ${sub.name()}`);
}

function variables() {
  const sources = readdirSync(join(dist, 'cli'), { recursive: true, encoding: 'utf8' }).filter((name) =>
    name.endsWith('.js'),
  );
  const named = sources.flatMap((name) =>
    all(readFileSync(join(dist, 'cli', name), 'utf8'), /\b(?:env\.|')(TIDEMARK_[A-Z_]+)/g),
  );
  note('environment', named.sort());
  note('compose', all(readFileSync(join(root, '.env.example'), 'utf8'), /^(TIDEMARK_[A-Z_]+)=/gm));
}

/** @param {string[]} args */
async function run(...args) {
  const child = spawn(process.execPath, [main, ...args], { stdio: ['ignore', 'pipe', 'ignore'] });
  let out = '';
  child.stdout.on('data', (chunk) => {
    out += chunk;
  });
  const [code] = await once(child, 'close');
  return { code, out };
}

// Responses

/** @param {unknown} value @param {string} path @returns {string[]} */
function pathsOf(value, path) {
  if (Array.isArray(value)) return [...new Set(value.flatMap((each) => pathsOf(each, `${path}[]`)))];
  if (typeof value === 'object' && value !== null) {
    // These keys are the names of open volumes, and the backup opens a volume whenever it likes.
    if (path === 'windows') return pathsOf(Object.values(value), path);
    return Object.entries(value).flatMap(([key, each]) =>
      pathsOf(each, path === '' ? key : `${path}.${key}`),
    );
  }
  return [path];
}

/** Parses one JSON value, or one per line. @param {string} text */
function jsonPaths(text) {
  try {
    return pathsOf(JSON.parse(text), '');
  } catch {
    return text.split('\n').flatMap((line) => (line.trim() === '' ? [] : pathsOf(JSON.parse(line), '')));
  }
}

/** These routes report their progress only if they take a while. */
const SOMETIMES_PROGRESS = /^\/-\/deployments\/|\/log$|masked-clones/;

/** Hrana stream requests, such as `{"type": "execute", …}`. */
const STREAM_REQUESTS = [
  { type: 'execute', stmt: { sql: "SELECT 1 AS a, 2.5, 'x', x'00', NULL", want_rows: true } },
  { type: 'batch', batch: { steps: [{ stmt: { sql: 'SELECT 1' } }, { stmt: { sql: 'SELECT nothing' } }] } },
  { type: 'sequence', sql: 'SELECT 1; SELECT 2' },
  { type: 'store_sql', sql_id: 1, sql: 'SELECT ?1 AS given' },
  { type: 'describe', sql_id: 1 },
  { type: 'close_sql', sql_id: 1 },
  { type: 'execute', stmt: { sql: 'SELECT nothing' } },
];

const TURSO_DATABASES = '/-/turso/v1/organizations/any/databases';

/** The order matters: a request may need what an earlier one created. @type {readonly (readonly [string, string, unknown?])[]} */
const REQUESTS = [
  ...['/health', '/livez', '/readyz', '/version', '/', '/v1', '/v2', '/v3'].map(
    (path) => /** @type {const} */ (['GET', path]),
  ),
  [
    'POST',
    '/',
    {
      statements: [
        'CREATE TABLE t(a INTEGER PRIMARY KEY, b)',
        "INSERT INTO t VALUES (1, 'one')",
        'SELECT * FROM t',
      ],
    },
  ],
  ['POST', '/v1/execute', { stmt: { sql: 'SELECT a FROM t' } }],
  ['POST', '/v1/batch', { batch: { steps: [{ stmt: { sql: 'SELECT a FROM t' } }] } }],
  ['POST', '/v2/pipeline', { baton: null, requests: STREAM_REQUESTS.slice(0, 1) }],
  ['POST', '/v3/pipeline', { baton: null, requests: [...STREAM_REQUESTS, { type: 'get_autocommit' }] }],
  ['POST', '/v3/pipeline', { baton: null, requests: [{ type: 'close' }] }],
  [
    'POST',
    '/v3/cursor',
    {
      baton: null,
      batch: { steps: [{ stmt: { sql: 'SELECT a FROM t' } }, { stmt: { sql: 'SELECT nothing' } }] },
    },
  ],
  ['POST', '/-/volumes', { name: 'other' }],
  ['GET', '/-/volumes'],
  ['POST', '/-/volumes', { name: 'No' }],
  ['GET', '/-/volumes/main/members'],
  ['GET', '/-/volumes/main/moment?at=-0s'],
  ['POST', '/-/volumes/main/snapshots', { name: 'before' }],
  ['GET', '/-/volumes/main/snapshots'],
  ['POST', '/-/clones', { source: 'main@before', name: 'copy' }],
  ['POST', '/copy/v1/execute', { stmt: { sql: "INSERT INTO t VALUES (2, 'two'), (3, 'three')" } }],
  ['POST', '/copy/trace', { sql: "UPDATE t SET b = 'drei' WHERE a = 3" }],
  ['POST', '/-/diff', { from: 'main', to: 'copy' }],
  ['POST', '/-/merge', { from: 'copy', into: 'main', dryRun: true }],
  ['POST', '/-/restore-rows', { from: 'main@before', select: 'SELECT * FROM t', dryRun: true }],
  ['POST', '/-/volumes/copy/backtrack', { to: '-0s' }],
  ['GET', '/-/volumes/main/window'],
  ['PUT', '/-/volumes/main/window', { windowMs: 3_600_000 }],
  ['GET', '/-/tree'],
  // The status needs a closed volume, and the backup opens each new one within seconds.
  ['POST', '/-/volumes', { name: 'closed' }],
  ['GET', '/-/status'],
  ['GET', '/-/nodes'],
  ['GET', '/-/activity'],
  ['GET', '/-/redundancy'],
  ['DELETE', '/-/nodes/no-such-node'],
  ['POST', '/-/nodes/az1-a/drain', { cancel: true }],
  ['POST', '/-/scrub', {}],
  ['GET', '/v3-protobuf'],
  ['GET', '/-/me'],
  ['GET', '/-/pulse?volume=main'],
  ['GET', '/-/topology'],
  ['GET', '/-/statements'],
  ['POST', '/-/statements/none/kill', {}],
  ['GET', '/-/operations'],
  ['GET', '/-/insights?volume=main'],
  ['GET', '/-/level'],
  ['POST', '/-/level', {}],
  ['GET', '/-/volumes/main/settings'],
  ['PUT', '/-/volumes/main/settings', { foreignKeys: true }],
  ['POST', '/-/volumes/main/backup', {}],
  ['POST', '/-/volumes/main/verify-backup', {}],
  ['GET', '/-/backup'],
  ['GET', '/-/backups'],
  ['POST', '/-/restores', { volume: 'main', name: 'restored' }],
  ['GET', '/-/restores/restored'],
  ['GET', '/-/volumes/main/timeline'],
  ['GET', '/-/volumes/main/commits'],
  ['DELETE', '/-/volumes/main/snapshots/before'],
  ['DELETE', '/-/volumes/copy?force=true'],
  ['GET', '/-/volumes/main/log'],
  ['GET', '/-/global'],
  ['POST', '/other/v1/execute', { stmt: { sql: 'CREATE TABLE t(a INTEGER PRIMARY KEY, b)' } }],
  ['POST', '/-/deployments/other', {}],
  ['POST', '/other-green/v1/execute', { stmt: { sql: 'ALTER TABLE t ADD c' } }],
  ['POST', '/-/deployments/other/follow', { maps: { t: 'SELECT *, b AS c FROM t' } }],
  ['POST', '/-/deployments/other/verify', {}],
  ['GET', '/-/deployments/other'],
  ['POST', '/-/deployments/other/switch', {}],
  ['POST', '/-/deployments/other/rollback', {}],
  ['POST', '/-/deployments/other/finish', {}],
  ['POST', '/-/volumes', { name: 'tenant', maxBytes: 1_048_576 }],
  ['PUT', '/-/volumes/tenant/settings', { maxBytes: 2_097_152 }],
  ['POST', '/-/clones', { source: 'tenant', name: 'preview', expiresInMs: 3_600_000 }],
  ['PUT', '/-/volumes/preview/expiry', { expiresInMs: 7_200_000 }],
  ['GET', '/-/load'],
  ['POST', '/-/clones', { source: 'tenant', name: 'preview', reset: true }],
  ['POST', '/-/masked-clones', { source: 'main', name: 'masked', mask: 'UPDATE t SET b = NULL' }],
  ['POST', '/-/volumes/masked/close', { openedWithinMs: 1 }],
  ['PUT', '/-/volumes/tenant/restrictions', { blockWrites: true, blockReason: 'unpaid' }],
  ['GET', '/-/volumes/tenant/restrictions'],
  ['DELETE', '/-/volumes/tenant/tokens'],
  ['GET', '/-/volumes/main/usage'],
  ['GET', '/-/usage?pattern=main'],
  ['GET', '/-/volumes?pattern=main&limit=1'],
  ['POST', TURSO_DATABASES, { name: 'customer', size_limit: '1mb' }],
  ['GET', TURSO_DATABASES],
  ['GET', `${TURSO_DATABASES}/customer`],
  ['PATCH', `${TURSO_DATABASES}/customer/configuration`, { block_writes: true }],
  ['GET', `${TURSO_DATABASES}/main/usage`],
  ['DELETE', `${TURSO_DATABASES}/customer`],
];

const STATEMENTS = [
  'CREATE SNAPSHOT kept',
  'CREATE CLONE made',
  'SHOW SNAPSHOTS',
  'SHOW VOLUMES',
  'ALTER VOLUME made SET foreign_keys = OFF',
  "BACKTRACK made TO '-0s'",
  'DROP SNAPSHOT kept',
  'DROP VOLUME made',
];

const COMMANDS = [
  'volumes list',
  'node list',
  'clone main cli',
  'snapshot create main s',
  'snapshot list main',
  'window main',
  'insights main',
  'usage main',
  'restrictions tenant',
  'upgrade',
  'backup status',
  'global status',
  'diff main cli',
  'merge cli main --dry-run',
  'snapshot drop main s',
  'drop cli --yes --force',
];

/** @param {string} url */
async function reportResponses(url) {
  for (const [method, path, body] of REQUESTS) {
    const response = await fetch(url + path, {
      method,
      ...(body === undefined ? {} : { body: JSON.stringify(body) }),
    });
    const whole = await response.text();
    const text = SOMETIMES_PROGRESS.test(path) ? whole.replace(/^.*"kind":"progress".*$/gm, '') : whole;
    const isJson = response.headers.get('content-type')?.includes('json') === true;
    const headers = [...response.headers.keys()]
      .filter((name) => name.startsWith('tidemark-'))
      .map((name) => `header:${name}`);
    note(`answer ${method} ${path.replace(/\?.*/, '')}`, [
      `status-${response.status}`,
      ...headers,
      ...(isJson ? jsonPaths(text).sort() : []),
    ]);
  }
  note('metrics', all(await (await fetch(`${url}/metrics`)).text(), /^([a-z_]+(?:\{[a-z_]+)?)/gm).sort());
  for (const sql of STATEMENTS) {
    const response = await fetch(`${url}/main/v1/execute`, {
      method: 'POST',
      body: JSON.stringify({ stmt: { sql } }),
    });
    const { result, message } = /** @type {any} */ (await response.json());
    note(
      `columns ${sql}`,
      result?.cols.map((/** @type {{ name: string }} */ { name }) => name) ?? [`refused: ${message}`],
    );
  }
  for (const command of COMMANDS) {
    const { code, out } = await run(...command.split(' '), '--json', '--url', url);
    note(`json ${command}`, [`exit-${code}`, ...jsonPaths(out).sort()]);
  }
}

async function reportExits(/** @type {string} */ url) {
  const file = join(mkdtempSync(join(tmpdir(), 'tidemark-surface-')), 'no.sqlite');
  writeFileSync(file, 'no database');
  const words = [];
  for (const args of [
    '--version',
    '--help',
    'nonsense',
    'status --nonsense',
    'status --url http://127.0.0.1:1',
    `health --url ${url}`,
    `sql ${url} -e SELEC`,
    `sql ${url} -e SELECT/**/1`,
    `import ${file} --url ${url}`,
  ])
    words.push(
      `${args.replace(url, 'URL').replace(file, 'FILE').replaceAll(' ', '_')}→${(await run(...args.split(' '))).code}`,
    );
  rmSync(join(file, '..'), { recursive: true });
  return words;
}

async function freePort() {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = /** @type {import('node:net').AddressInfo} */ (server.address());
  server.close();
  return port;
}

async function withCluster() {
  const port = await freePort();
  const url = `http://127.0.0.1:${port}`;
  const backup = mkdtempSync(join(tmpdir(), 'tidemark-surface-'));
  const up = spawn(process.execPath, [main, 'up', '--ephemeral', '--port', String(port)], {
    env: { ...process.env, TIDEMARK_BACKUP: backup },
    stdio: ['ignore', 'ignore', 'inherit'],
  });
  try {
    while (
      !(await fetch(`${url}/readyz`).then(
        ({ ok }) => ok,
        () => false,
      ))
    )
      await new Promise((done) => setTimeout(done, 100));
    await reportResponses(url);
    const exits = await reportExits(url);
    const ended = once(up, 'exit');
    up.kill('SIGINT');
    note('exit', [...exits, `up,_interrupted→${(await ended)[0]}`]);
  } finally {
    up.kill('SIGTERM');
    rmSync(backup, { recursive: true, force: true, maxRetries: 5 });
  }
}

function table() {
  let text = '';
  for (const [subject, words] of surface) {
    let line = `${subject}:`;
    for (const word of words) {
      if (line.length + 1 + word.length > WIDTH) {
        text += `${line}\n`;
        line = '   ';
      }
      line += ` ${word.replaceAll(' ', '_')}`;
    }
    text += `${line}\n`;
  }
  return text;
}

await packageExports();
const errors = readFileSync(join(root, 'src/base/errors.ts'), 'utf8').replace(/\/\/.*/g, '');
note('errors', all(/type ErrorCode =[^;]*/.exec(errors)?.[0] ?? '', /'([A-Z_]+)'/g));
const program = await commandTree();
reportCommand(program, 'tidemark');
variables();
await withCluster();
process.stdout.write(`${table()}\n${declarations()}`);
