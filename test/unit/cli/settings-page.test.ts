/**
 * Checks that docs/reference/settings.md matches the code. `npx vitest run FILE -u` regenerates the flags and the
 * values of limits. Rows for limits and for options of `open` must be added and removed by hand.
 */
import { globSync, readdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { Command } from 'commander';
import { expect, it } from 'vitest';
import { addComputeNodeCommand } from '../../../cli/commands/compute-node.ts';
import { addSqlCommand } from '../../../cli/commands/sql.ts';
import { addStorageNodeCommand } from '../../../cli/commands/storage-node.ts';
import { addTargetOptions } from '../../../cli/commands/target-options.ts';
import { addUpCommand } from '../../../cli/commands/up.ts';
import { byteCount } from '../../../cli/process/settings.ts';
import type { CliContext } from '../../../cli/terminal/context.ts';
import { MAX_STORAGE_NODES, MIN_STORAGE_NODES } from '../../../client/local-cluster/layout.ts';
import { DEFAULT_HRANA_LIMITS as HTTP } from '../../../compute-node/server/transport/limits.ts';
import { DEFAULT_MAX_OPEN_VOLUMES, planMemory } from '../../../compute-node/memory-plan.ts';
import { engineLimits } from '../../../compute-node/server/node-limits.ts';
import { DEFAULT_SESSION_LIMITS as SESSIONS } from '../../../compute-node/session/limits.ts';
import {
  AMPLE_MEMORY_BYTES,
  DEFAULT_COMMIT_TIMEOUT_MS,
  DEFAULT_PG_PAGES,
  MAX_WINDOW_MS,
  sizeText,
  VOLUME_NAME_PATTERN,
} from '../../../src/base/limits.ts';
import { VARIABLES } from '../../../src/base/variables.ts';
import { DEFAULT_JOURNAL_BYTES } from '../../../storage-node/adapters/journal.ts';
import { COMMAND_FEATURES } from '../../../cli/features/list.ts';
import type { AddCommands } from '../../../cli/commands/feature.ts';
import { open } from '../../../client/open.ts';

const root = resolve(import.meta.dirname, '../../..');
const path = join(root, 'docs/reference/settings.md');
const page = readFileSync(path, 'utf8');

const CONTEXT = { env: {} } as CliContext;
const VARIABLE = /TIDEMARK_[A-Z_]+/;

async function commandOf(add: AddCommands): Promise<Command> {
  const program = new Command();
  await add(program, CONTEXT, COMMAND_FEATURES);
  return program.commands[0] as Command;
}

const COMPUTE = await commandOf(addComputeNodeCommand);
const STORAGE = await commandOf(addStorageNodeCommand);

/** Returns the flag, variable and help text of each option that `others` lacks. */
function rowsOf(command: Command, others?: Command): string[] {
  const known = new Set(others?.options.map(({ long }) => long));
  return command.options
    .filter(({ long }) => !known.has(long))
    .map(({ flags, description, defaultValue }) => {
      const variable = VARIABLE.exec(description)?.[0];
      const help = description
        .replace(/ ?\(TIDEMARK_[A-Z_]+(?:; (default [^)]*))?\)$/, (_, given?: string) =>
          given === undefined ? '' : `; ${given}`,
        )
        .replaceAll('|', '\\|');
      const preset = typeof defaultValue === 'string' ? `; default ${defaultValue}` : '';
      const flag = flags.replace(/<(.+)>/, '$1').replaceAll('|', '\\|');
      return `| \`${flag}\` | ${variable === undefined ? '' : `\`${variable}\``} | ${help}${preset} |\n`;
    });
}

/** The sections for a compute node's flags. Each flag belongs to exactly one. */
const COMPUTE_GROUPS: Readonly<Record<string, string>> = {
  'Essential settings': 'nodes host port advertise-url public-url backup override-protection config',
  'Tokens and the audit log':
    'auth-token auth-keys auth-audience auth-issuer token-signing-key allow-origin audit-log audit-log-bytes audit-statements',
  TLS: 'tls-cert tls-key cluster-ca allow-plain https-cert https-key insecure',
  'Backups and their encryption':
    'backup-days backup-volumes backup-interval-ms backup-verify-ms encryption-key-file encryption-key-command encryption-key',
  'Memory and disk space':
    'memory-bytes cache-memory-bytes page-cache-bytes cache-dir cache-disk-bytes sql-memory-bytes transaction-memory-bytes temp-dir temp-bytes',
  'Timeouts and limits for clients':
    'statement-timeout-ms transaction-timeout-ms busy-timeout-ms commit-timeout-ms max-transaction-bytes max-connections max-sockets keep-alive-ms',
  Volumes:
    'window-ms volume-domain default-volume main-while-alone max-open-volumes max-sql-threads thread-per-volume short-path idle-sleep-ms idle-close-ms pg-pages',
  'Failover, repair and upgrades':
    'compute-id cluster-name label balance deadline-factor repair-after auto-upgrade machine-agent',
  Regions: 'region peer-region peer-region-token-file peer-region-ca',
  'Reads, embedded replicas and models': 'default-consistency unsafe-replica-transactions models',
  'Logs and metrics': 'log-level log-format slow-statement-ms metrics-volumes',
};

function grouped(rows: readonly string[]): Record<string, string[]> {
  const byFlag = new Map(rows.map((row) => [/--([\w-]+)/.exec(row)?.[1], row]));
  const groups = Object.entries(COMPUTE_GROUPS).map(([name, flags]) => [name, flags.split(' ')] as const);
  expect(groups.flatMap(([, flags]) => flags).sort(), 'COMPUTE_GROUPS').toEqual([...byFlag.keys()].sort());
  return Object.fromEntries(groups.map(([name, flags]) => [name, flags.map((flag) => byFlag.get(flag)!)]));
}

function duration(ms: number): string {
  for (const [unit, of] of [
    ['hours', 3_600_000],
    ['minutes', 60_000],
    ['seconds', 1_000],
  ] as const)
    if (ms >= of && ms % of === 0) return `${ms / of} ${unit}`;
  return `${ms} ms`;
}

const ENGINE = engineLimits({}, planMemory(AMPLE_MEMORY_BYTES));
const LIMITS: Readonly<Record<string, string>> = {
  'SQL text of a statement': sizeText(ENGINE.maxSqlBytes),
  'size of a text value, blob or row': sizeText(ENGINE.maxRowBytes),
  '[scratch files](../operation/large-transactions.md) of a compute node (`--temp-bytes`)':
    'half of the free disk space',
  '[SQL memory](../operation/memory.md) of a compute node (`--sql-memory-bytes`)': sizeText(
    ENGINE.sqlMemoryBytes,
  ),
  'size of a result row (an eighth of `--sql-memory-bytes`, at least 64 MiB)': sizeText(
    ENGINE.sqlMemoryBytes / 8,
  ),
  'duration of a transaction, without its running statements (`--transaction-timeout-ms`)': duration(
    ENGINE.transactionTimeoutMs,
  ),
  'idle time in a write transaction while other writers wait': duration(SESSIONS.writeTransactionIdleMs),
  'wait for the writer lock (`--busy-timeout-ms`)': duration(ENGINE.busyTimeoutMs),
  'wait for a commit quorum (`--commit-timeout-ms`)': duration(DEFAULT_COMMIT_TIMEOUT_MS),
  'size of a request body or WebSocket message': sizeText(HTTP.maxRequestBytes),
  'total size of large requests in progress per compute node': 'about 6% of the memory',
  'time to receive a request': duration(HTTP.receiveRequestMs),
  'size of a buffered result': sizeText(HTTP.maxResponseBytes),
  'total size of buffered results per compute node': sizeText(HTTP.maxBufferedResponseBytes),
  'stored SQL texts per connection': String(SESSIONS.maxStoredSqlCount),
  'idle time of a stream': duration(SESSIONS.streamIdleMs),
  'streams per compute node': String(SESSIONS.maxStreams),
  'connections per volume (`--max-connections`)': String(ENGINE.maxConnections),
  'open volumes and points in time (`--max-open-volumes`)': String(DEFAULT_MAX_OPEN_VOLUMES),
  'length of a volume name': `${longestName()} letters, digits, hyphens`,
  'history window of a volume': duration(MAX_WINDOW_MS),
  'storage nodes that `tidemark up` starts': `${MIN_STORAGE_NODES} to ${MAX_STORAGE_NODES}`,
};

function longestName(): number {
  let length = 1;
  while (VOLUME_NAME_PATTERN.test('a'.repeat(length + 1))) length += 1;
  return length;
}

/** The rows of the table below a heading. */
function tableOf(heading: string): readonly string[] {
  const start = page.indexOf(`## ${heading}\n`);
  const [, rows = ''] = /\n\| --- [^\n]*\n((?:\|[^\n]*\n)*)/.exec(page.slice(start)) ?? [];
  return start < 0 ? [] : rows.split('\n').filter((row) => row !== '');
}

const firstCell = (row: string): string => /^\| (.*?) \|/.exec(row)?.[1] ?? '';

it('has every flag, its variable and its default', async () => {
  const target = addTargetOptions(new Command());
  const compute = rowsOf(COMPUTE);
  const storage = rowsOf(STORAGE);
  const up = rowsOf(await commandOf(addUpCommand), await commandOf(addSqlCommand));
  const tables: Readonly<Record<string, readonly string[]>> = {
    ...grouped(compute),
    '`tidemark storage-node`': storage.filter((row) => !compute.includes(row)),
    '`tidemark up`': up.filter((row) => !compute.includes(row)),
    'Client commands': rowsOf(target),
    Limits: tableOf('Limits').map((row) =>
      row.replace(
        /^\| (.*?) \| .*?\|(.*)$/,
        (_, what: string, rest: string) => `| ${what} | ${LIMITS[what]} |${rest}\n`,
      ),
    ),
  };
  // A row that equals a compute node's is only named.
  const shared = [storage, up].map((rows) =>
    rows.filter((row) => compute.includes(row)).map((row) => `\`${/--[\w-]+/.exec(row)}\``),
  );
  let expected = page.replace(
    /(?<=^These flags are the same as a compute node's: ).*/gm,
    () => `${shared.shift()?.join(', ')}.`,
  );
  expect(shared).toEqual([]);
  for (const [heading, rows] of Object.entries(tables)) {
    const old = tableOf(heading).map((row) => `${row}\n`);
    const start = expected.indexOf('\n| --- ', expected.indexOf(`## ${heading}\n`));
    const from = expected.indexOf('\n', start + 1) + 1;
    expected = expected.slice(0, from) + rows.join('') + expected.slice(from + old.join('').length);
  }
  await expect(expected).toMatchFileSnapshot(path);
});

it('states the defaults that the code uses', () => {
  const defaults: Readonly<Record<string, unknown>> = {
    ...ENGINE,
    commitTimeoutMs: DEFAULT_COMMIT_TIMEOUT_MS,
    maxOpenVolumes: DEFAULT_MAX_OPEN_VOLUMES,
    pgPages: DEFAULT_PG_PAGES,
    journalBytes: DEFAULT_JOURNAL_BYTES,
  };
  const reported = [COMPUTE, STORAGE].flatMap(({ options }) =>
    options.flatMap((option) => {
      const key = option.attributeName();
      const [, figure] = /default (\d+(?:MiB)?)\b/.exec(option.description) ?? [];
      return figure === undefined || defaults[key] === undefined ? [] : [[key, byteCount()(figure)] as const];
    }),
  );
  expect(reported.length).toBeGreaterThan(8);
  expect(Object.fromEntries(reported)).toEqual(
    Object.fromEntries(reported.map(([key]) => [key, defaults[key]] as const)),
  );
});

it('has exactly the limits that this test lists', () => {
  expect(tableOf('Limits').map(firstCell)).toEqual(Object.keys(LIMITS));
});

it('has every option of `open`, and `open` knows each', async () => {
  const sources = globSync(['client/config.ts', 'client/features/*/types.ts'], { cwd: root });
  const names = sources.flatMap((source) => {
    const text = readFileSync(join(root, source), 'utf8');
    const [, members = ''] = /interface OpenConfig \{\n(.*?)\n *\}/s.exec(text) ?? [];
    return members.match(/(?<=^ *readonly )\w+/gm) ?? [];
  });
  expect(names.length).toBeGreaterThan(10);
  expect(tableOf('`open()` in your program').map(firstCell).sort()).toEqual(
    names.map((name) => `\`${name}\``).sort(),
  );
  const all = Object.fromEntries(names.map((name) => [name, undefined]));
  await expect(open({ ...all, nodes: [], directory: 'nowhere' })).rejects.toThrow('mutually exclusive');
});

it('has exactly the variables that src/base/variables.ts lists', () => {
  expect([...new Set(page.match(/TIDEMARK_[A-Z_]+/g))].sort()).toEqual(VARIABLES.toSorted());
});

it('has every variable that the product reads', () => {
  const folders = ['cli', 'client', 'compute-node', 'storage-node', 'src'];
  const read = folders.flatMap((folder) =>
    readdirSync(join(root, folder), { recursive: true, withFileTypes: true })
      .filter((entry) => entry.name.endsWith('.ts'))
      .flatMap((entry) => [
        ...readFileSync(join(entry.parentPath, entry.name), 'utf8').matchAll(/\benv\.(TIDEMARK_[A-Z_]+)/g),
      ]),
  );
  const names = new Set(read.map(([, name = '']) => name));
  expect(names.size).toBeGreaterThan(3);
  expect([...names].filter((name) => !page.includes(`\`${name}\``))).toEqual([]);
});
