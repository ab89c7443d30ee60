/** A cluster keeps its tokens, its backup and its encryption through starts that lack them. */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { cp, mkdtemp, readdir, readFile, rename, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { createClient } from '@libsql/client';
import { afterEach, beforeEach, expect, it, onTestFinished } from 'vitest';
import type { ClusterReport } from '../../../../compute-node/server/admin/api.ts';
import { builtPackage } from '../../../support/clients/built-package.ts';
import {
  MAIN,
  RealCluster,
  STORAGE_NODES,
  TEST_DEADLINE_FACTOR,
} from '../../../support/processes/real-cluster.ts';

const POLLING = { interval: 200 };
const LIMIT_MS = 300_000;
let folder: string;
let real: RealCluster | undefined;
let environment: Record<string, string>;

beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), 'tidemark-test-'));
  environment = {};
});

afterEach(async () => {
  await real?.destroy();
  real = undefined;
  await rm(folder, { recursive: true, force: true });
});

async function tidemark(args: readonly string[], input = '', variables: object = {}): Promise<string> {
  const env = { ...process.env, TIDEMARK_DEADLINE_FACTOR: String(TEST_DEADLINE_FACTOR), ...variables };
  const running = promisify(execFile)(process.execPath, [MAIN, ...args], { cwd: folder, env });
  running.child.stdin?.on('error', () => undefined).end(input);
  const { stdout, stderr } = await running;
  return stdout + stderr;
}

/** Runs a script in a local cluster, which then stops. */
function up(flags: string, script = 'SELECT 1;'): Promise<string> {
  return tidemark(['up', '--port=0', '--storage-processes=1', '--sql', ...flags.split(' ')], script);
}

/** Starts a compute node with exactly these variables. */
async function startWith(variables: Record<string, string>, name = 'compute-1'): Promise<void> {
  if (real!.isRunning(name)) await real!.signal(name, 'SIGTERM');
  for (const key of Object.keys(environment)) delete environment[key];
  Object.assign(environment, variables);
  await real!.startCompute(name);
}

async function sql(text: string, compute = 'compute-1', authToken?: string): Promise<unknown> {
  const db = createClient({ url: `${real!.url(compute)}/main/`, authToken });
  try {
    return (await db.execute(text)).rows[0]?.[0];
  } finally {
    db.close();
  }
}

async function status(compute = 'compute-1'): Promise<ClusterReport | null> {
  const response = await fetch(`${real!.url(compute)}/-/status`).catch(() => null);
  return response?.ok ? ((await response.json()) as ClusterReport) : null;
}

async function restoredText(store: string, volume = 'main', ...flags: string[]): Promise<string> {
  await tidemark(['restore', store, volume, '--file', 'restored.db', '--force', ...flags]);
  return readFile(join(folder, 'restored.db'), 'latin1');
}

it('refuses an empty flag and a mistyped variable before it creates anything', async () => {
  for (const args of [
    ['up', '--auth-token', ''],
    ['up', '--auth-token', '--ephemeral'],
    ['up', '--backup='],
    ['compute-node', '--config', ''],
    ['storage-node', '--encryption-key-file', ' '],
  ])
    await expect(tidemark(args)).rejects.toThrow(/Its value is missing/);
  for (const command of ['up', 'compute-node', 'storage-node'])
    await expect(tidemark([command], '', { TIDEMARK_AUTH_TOKN: 'x' })).rejects.toThrow(/TIDEMARK_AUTH_TOKEN/);
  expect(await readdir(folder)).toEqual([]);
});

it(
  'requires tokens of running and starting nodes, until an operator overrides that',
  async () => {
    real = await RealCluster.start({ separate: [], environment });
    await sql("CREATE TABLE secret AS SELECT 'private' AS body");
    const { ended } = real.letEnd('compute-1');
    await startWith({ TIDEMARK_AUTH_TOKEN: 'lost' }, 'compute-2');
    await ended;
    expect(await real.log('compute-1')).toContain('the cluster requires tokens');
    await real.signal('compute-2', 'SIGTERM');
    await expect(startWith({})).rejects.toThrow(/requires tokens.*--auth-token/s);

    await startWith({ TIDEMARK_AUTH_TOKEN: 'new' });
    expect(await sql('SELECT body FROM secret', 'compute-1', 'new')).toBe('private');
    expect(await tidemark(['status', real.url(), '--auth-token=new'])).toContain(
      'protection tokens required',
    );
    await startWith({ TIDEMARK_OVERRIDE_PROTECTION: 'tokens' });
    await startWith({});
    expect(await sql('SELECT body FROM secret')).toBe('private');

    // An override acts once: neither a program's reconnect() nor a supervisor repeats it.
    await startWith({ TIDEMARK_OVERRIDE_PROTECTION: 'tokens' });
    const nodes = STORAGE_NODES.map((node) => real!.listEntry(node)).join();
    const { open } = await builtPackage();
    const program = await open({
      nodes,
      overrideProtection: ['tokens'],
      deadlineFactor: TEST_DEADLINE_FACTOR,
    });
    onTestFinished(() => program.close());
    await startWith({ TIDEMARK_AUTH_TOKEN: 'again' }, 'compute-2');
    await expect
      .poll(() => real!.log('compute-1'), POLLING)
      .toContain('start it without --override-protection');
    await expect(sql('SELECT body FROM secret')).rejects.toThrow();
    await program.reconnect();
    await program.execute('SELECT 1');
    await program.close();
    expect(real.isRunning('compute-1')).toBe(true);
    await expect(startWith({})).rejects.toThrow(/requires tokens/);
    await expect(startWith({ TIDEMARK_OVERRIDE_PROTECTION: 'tokens' })).rejects.toThrow(/used up.*tokens:2/s);
    await real.signal('compute-2', 'SIGTERM');
    await startWith({ TIDEMARK_OVERRIDE_PROTECTION: 'tokens:2' });
    expect(await sql('SELECT body FROM secret')).toBe('private');
    await startWith({ TIDEMARK_AUTH_TOKEN: 'last' });
    await expect(startWith({ TIDEMARK_OVERRIDE_PROTECTION: 'tokens:2' })).rejects.toThrow(/tokens:3/);
  },
  LIMIT_MS,
);

it(
  'gives its backup to running nodes and programs, and to those that start without it',
  async () => {
    const store = join(folder, 'store');
    real = await RealCluster.start({ separate: [], environment });
    const { open } = await builtPackage();
    const nodes = STORAGE_NODES.map((node) => real!.listEntry(node)).join();
    const program = await open({ nodes, volume: 'own', create: true, deadlineFactor: TEST_DEADLINE_FACTOR });
    onTestFinished(() => program.close());
    await program.execute('CREATE TABLE t(a)');

    await startWith({ TIDEMARK_BACKUP: store, TIDEMARK_BACKUP_DAYS: '365' }, 'compute-2');
    await expect.poll(async () => (await status())?.backup?.url, POLLING).toBe(store);
    await real.signal('compute-2', 'SIGTERM');
    // The program stays the primary of its volume, and none of its calls fails meanwhile.
    const hasRow = async (): Promise<boolean> => {
      await program.execute("INSERT INTO t VALUES ('of the program')");
      const own = (await status())?.backup?.volumes.find(({ name }) => name === 'own');
      return own?.state === 'running' && own.backup !== null;
    };
    while (!(await hasRow()));
    await program.close();
    expect(await restoredText(store, 'own')).toContain('of the program');

    await expect(startWith({ TIDEMARK_BACKUP_DAYS: '35' })).rejects.toThrow(/for 365 days/);
    await rename(store, `${store}-unmounted`);
    await startWith({ TIDEMARK_BACKUP: store });
    expect(await real.log('compute-1')).toContain('is empty, but it had a backup');
    await (await open({ nodes, deadlineFactor: TEST_DEADLINE_FACTOR })).close();
    expect(existsSync(store)).toBe(false);
    await startWith({ TIDEMARK_BACKUP: store, TIDEMARK_OVERRIDE_PROTECTION: 'backup' });
    await startWith({});
    await sql("CREATE TABLE t AS SELECT 'without a flag' AS a");
    expect(await tidemark(['status', real.url()])).toContain(`backup to ${store} for 365 days`);
    await real.signal('compute-1', 'SIGTERM');
    expect(await restoredText(store)).toContain('without a flag');
  },
  LIMIT_MS,
);

it(
  "keeps a copied directory out of the original's store",
  async () => {
    await up('--data=data --backup=store', "CREATE TABLE t AS SELECT 'original' AS a;");
    await cp(join(folder, 'data'), join(folder, 'copy'), { recursive: true });
    const objects = () => readdir(join(folder, 'store'), { recursive: true });
    const before = await objects();
    expect(await up('--data=copy', 'DELETE FROM t;')).toContain('it is a copy');
    await expect(up('--data=copy --backup=store')).rejects.toThrow(/moved, renamed or copied/);
    expect(await objects()).toEqual(before);
    await rename(join(folder, 'data'), join(folder, 'moved'));
    expect(await up('--data=moved', "INSERT INTO t VALUES ('after the move');")).toContain('Backing up to');
    expect(await restoredText('store')).toContain('after the move');
  },
  LIMIT_MS,
);

it(
  'rewraps the recorded store when a key is retired, and stores no clear text',
  async () => {
    await tidemark(['keys', 'create', 'key']);
    const key = { TIDEMARK_ENCRYPTION_KEY_FILE: join(folder, 'key') };
    Object.assign(environment, key, { TIDEMARK_BACKUP: join(folder, 'store') });
    real = await RealCluster.start({ separate: ['az1-a'], environment });
    await sql("CREATE TABLE t AS SELECT 'kept' AS a");
    await expect.poll(async () => (await status())?.backup?.volumes[0]?.backup, POLLING).toBeTruthy();
    await expect(startWith({})).rejects.toThrow(/no master key for the backup/);
    await tidemark(['keys', 'create', 'other']);
    await expect(startWith({ TIDEMARK_ENCRYPTION_KEY_FILE: join(folder, 'other') })).rejects.toThrow(
      /is encrypted under master key/,
    );
    await startWith(key);
    expect(await tidemark(['keys', 'rotate', 'key'])).toContain('Renew the copy that you keep elsewhere');
    const retire = () => tidemark(['keys', 'retire', 'key', '--url', real!.url()]);
    await expect.poll(retire, { interval: 2_000 }).toContain('contains only master key');
    expect(await restoredText('store', 'main', '--encryption-key-file=key')).toContain('kept');

    await real.signal('az1-a', 'SIGTERM');
    await rm(real.dataDirectory('az1-a'), { recursive: true });
    delete environment.TIDEMARK_ENCRYPTION_KEY_FILE;
    await expect(real.startStorage('az1-a')).rejects.toThrow(/is encrypted, but this storage node has no/);
    await real.startStorage('az1-a', { TIDEMARK_OVERRIDE_PROTECTION: 'encryption' });
    await expect
      .poll(() => tidemark(['status', real!.url()]), POLLING)
      .toContain('the data of storage node az1-a is not encrypted');
    await real.signal('az1-a', 'SIGTERM');
    await expect(real.startStorage('az1-a', key)).rejects.toThrow(/created without encryption/);
  },
  LIMIT_MS,
);

it(
  "refuses a key in another cluster's unencrypted store, and says at once that a store is unusable",
  async () => {
    await up('--data=production --backup=store');
    await tidemark(['keys', 'create', 'master.key']);
    const drill = '--data=drill --encryption-key-file=master.key';
    await expect(up(`${drill} --backup=store`)).rejects.toThrow(/would stop its uploads/);
    expect(existsSync(join(folder, 'store/v1/keys'))).toBe(false);
    expect(await up(`${drill} --backup=master.key/store`)).toMatch(/Ready in .*, but the backup is failing/);
    expect(await up(`${drill} --backup=store --override-protection=backup`)).toContain('Backing up to');
  },
  LIMIT_MS,
);
