/**
 * Tests the built `tidemark` command as people and scripts run it: exit codes, streams, a whole cluster from
 * `up` to Ctrl-C, and data across restarts.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { freePort } from '../support/network/free-port.ts';
import { TEST_DEADLINE_FACTOR } from '../support/processes/real-cluster.ts';
import { hasStockSqlite, stockQuery } from '../support/sqlite/stock-sqlite.ts';
import { until } from '../support/until.ts';

const MAIN = resolve(import.meta.dirname, '../../dist/cli/main.js');
const SLOW_MS = 90_000;

interface Finished {
  readonly code: number | null;
  readonly out: string;
  readonly err: string;
}

const running = new Set<ChildProcess>();

function launch(
  args: readonly string[],
  env: Record<string, string> = {},
): ChildProcess & { out: string; err: string } {
  const child = spawn(process.execPath, [MAIN, ...args], {
    env: {
      ...process.env,
      TIDEMARK_URL: '',
      TIDEMARK_DATA: '',
      TIDEMARK_PORT: '',
      TIDEMARK_DEADLINE_FACTOR: String(TEST_DEADLINE_FACTOR),
      NO_COLOR: '1',
      ...env,
    },
  });
  running.add(child);
  const collected = Object.assign(child, { out: '', err: '' });
  child.stdout.on('data', (chunk) => {
    collected.out += String(chunk);
  });
  child.stderr.on('data', (chunk) => {
    collected.err += String(chunk);
  });
  return collected;
}

async function finished(child: ReturnType<typeof launch>): Promise<Finished> {
  const code = await new Promise<number | null>((done) => child.on('close', (exit) => done(exit)));
  running.delete(child);
  return { code, out: child.out, err: child.err };
}

async function run(args: readonly string[], input = '', env: Record<string, string> = {}): Promise<Finished> {
  const child = launch(args, env);
  child.stdin!.on('error', () => undefined);
  child.stdin!.end(input);
  return finished(child);
}

/** Returns the pid of the process that was started with these arguments. */
function pidOf(...wanted: readonly string[]): number {
  for (const pid of readdirSync('/proc').filter((name) => /^\d+$/.test(name))) {
    try {
      const given = new Set(readFileSync(`/proc/${pid}/cmdline`, 'utf8').split('\0'));
      if (wanted.every((argument) => given.has(argument))) return Number(pid);
    } catch {
      // The process has just exited.
    }
  }
  throw new Error(`no process has ${wanted.join(' ')}`);
}

let folder: string;
beforeAll(() => {
  folder = mkdtempSync(join(tmpdir(), 'tidemark-test-'));
});
afterEach(() => {
  for (const child of running) child.kill('SIGKILL');
  running.clear();
});
afterAll(() => rmSync(folder, { recursive: true, force: true }));

describe('the command line', () => {
  it('has help for every command', async () => {
    const { code, out } = await run(['--help']);
    expect(code).toBe(0);
    const names = [
      'up',
      'sql',
      'status',
      'volumes',
      'clone',
      'drop',
      'backtrack',
      'snapshot',
      'window',
      'log',
      'undo',
      'diff',
      'merge',
      'restore-rows',
      'deploy',
      'node',
      'import',
      'export',
      'bench',
      'storage-node',
      'compute-node',
      'health',
    ];
    const helps = await Promise.all(names.map((name) => run([name, '--help'])));
    for (const [i, name] of names.entries()) {
      expect(out).toContain(`  ${name}`);
      expect(helps[i]).toMatchObject({ code: 0, err: '' });
      expect(helps[i]!.out).toContain(`Usage: tidemark ${name}`);
    }
  });

  it.each([
    [['frobnicate'], 2, /unknown command/],
    [['up', '--frobnicate'], 2, /unknown option/],
    [['up', '--port', 'x'], 2, /--port: "x" is not a whole number/],
    [['up', '--storage-nodes', '5'], 2, /from 6 to 60/],
    [['up', '--storage-processes', 'x'], 2, /--storage-processes: "x" is not a whole number/],
    [['up', '--ephemeral', '--data', 'x'], 2, /cannot be used together/],
    [['sql', 'SELECT * FROM t'], 2, /Put -e before the SQL/],
    [['sql', 'select 1'], 2, /Put -e before the SQL/],
    [['sql', 'ftp://x'], 2, /not a valid compute node URL/],
    [['sql', '--mode', 'fancy', 'http://127.0.0.1:1'], 2, /not a valid output mode/],
    [
      ['status', '--url', 'http://127.0.0.1:1'],
      1,
      /cannot reach a compute node.*\(UNAVAILABLE\)\n.*tidemark up/s,
    ],
    [['health', '--url', 'http://127.0.0.1:1'], 1, /UNAVAILABLE/],
    [['health', '--storage-node', '127.0.0.1:1'], 1, /Error/],
    [['volumes', 'create', 'Bad'], 1, /BAD_NAME/],
    [['import', '/nowhere'], 1, /cannot read \/nowhere/],
    [['import', MAIN], 1, /NOT_A_DATABASE/],
    [['storage-node', '--node-id', 'a b'], 2, /--node-id/],
    [['storage-node'], 2, /nodeId is not set/],
    [['compute-node', '--config', '/nowhere.json'], 2, /cannot read the configuration file/],
  ])('%j ends with %d', async (args, code, message) => {
    const result = await run(args);
    expect(result.err).toMatch(message);
    expect(result.code).toBe(code);
    expect(result.out).toBe('');
  });

  it('gives errors as JSON where JSON was asked for', async () => {
    const { code, err } = await run(['status', '--json', '--url', 'http://127.0.0.1:1']);
    expect(code).toBe(1);
    expect(JSON.parse(err)).toMatchObject({ error: { code: 'UNAVAILABLE' } });
  });

  it.each([
    [['--node-id=a,a', '--data=x', '--nodes=a=az1@127.0.0.1:1'], /lists a storage node twice/],
    [['--node-id=a,b', '--data=x', '--nodes=a=az1@127.0.0.1:1'], /b is not in the node list/],
    [
      ['--node-id=a,b', '--listen=127.0.0.1:1'],
      /--listen needs one address for each storage node, but has 1 for 2/,
    ],
  ])('refuses several storage nodes with %j', async (args, message) => {
    const { code, err } = await run(['storage-node', ...args]);
    expect(code).toBe(2);
    expect(err).toMatch(message);
  });

  it('says on stdout why a process cannot start', async () => {
    const { code, out } = await run(['storage-node', '--node-id=a', '--data=x', '--nodes=b=az1@127.0.0.1:1']);
    expect(code).toBe(2);
    expect(JSON.parse(out)).toMatchObject({
      ready: false,
      kind: 'storage-node',
      error: { code: 'BAD_REQUEST' },
    });
  });
});

describe('a script through up --sql', () => {
  it(
    'prints results alone on stdout, and leaves nothing behind',
    async () => {
      const TMPDIR = mkdtempSync(join(tmpdir(), 'tidemark-ephemeral-'));
      onTestFinished(() => rmSync(TMPDIR, { recursive: true }));
      // A cluster that was killed has left this folder.
      mkdirSync(join(TMPDIR, 'tidemark-killed'));
      writeFileSync(join(TMPDIR, 'tidemark-killed', '.tidemark-temporary'), '');
      const script =
        "create table t(a); insert into t values (1),('x'); select * from t order by rowid;\n.tables\n";
      const { code, out, err } = await run(['up', '--ephemeral', '--port', '0', '--sql', '--csv'], script, {
        TMPDIR,
      });
      expect({ code, out }).toEqual({ code: 0, out: 'a\n1\nx\nt\n' });
      expect(err).toContain('Ready in');
      expect(err).toContain('Stopped.');
      expect(readdirSync(TMPDIR)).toEqual([]);
    },
    SLOW_MS,
  );

  it(
    'ends with the signal that a supervisor sends, also while it waits for more of the script',
    async () => {
      const up = launch(['up', '--ephemeral', '--port', '0', '--sql', '--csv']);
      up.stdin!.write('select 1 as a;\n');
      await until(() => up.out === 'a\n1\n', 'the first result');
      up.kill('SIGTERM');
      expect(await finished(up)).toMatchObject({ code: 130, err: expect.stringContaining('Stopped.') });
    },
    SLOW_MS,
  );
});

describe('a persistent cluster', () => {
  it(
    'serves, heals, refuses a second one, moves files in and out, stops at Ctrl-C, and comes back with its data',
    async () => {
      const data = join(folder, 'data');
      const port = String(await freePort());
      const url = `http://127.0.0.1:${port}`;
      const env = { TIDEMARK_URL: url };
      let up = launch(['up', '--data', data, '--port', port]);
      await until(() => up.out.includes('Ready in'), 'ready');
      expect(up.out).toContain(`createClient({ url: '${url}/main/' })`);

      expect(
        await run(
          ['sql', '-e', 'create table t(a integer primary key, b)', '-e', "insert into t(b) values ('é')"],
          '',
          env,
        ),
      ).toMatchObject({ code: 0, err: '' });
      expect(await run(['sql', '--json', '-e', 'select * from t'], '', env)).toMatchObject({
        code: 0,
        out: '[{"a":1,"b":"é"}]\n',
      });
      const failed = await run(['sql'], 'select 1 x;\nselect nope;\nselect 2;', env);
      expect(failed).toMatchObject({ code: 1, out: ' x\n───\n 1\n' });
      expect(failed.err).toContain('line 2: Error: no such column: nope');

      const second = await run(['up', '--data', data, '--port', '0']);
      expect(second).toMatchObject({ code: 1 });
      expect(second.err).toContain(`process ${up.pid}`);
      const samePort = await run(['up', '--ephemeral', '--port', port]);
      expect(samePort).toMatchObject({ code: 1 });
      expect(samePort.err).toContain('--port');

      const status = JSON.parse((await run(['status', '--json'], '', env)).out);
      expect(status.nodes).toHaveLength(6);
      expect(status.nodes.every(({ reachable }: { reachable: boolean }) => reachable)).toBe(true);
      expect(status.volumes[0]).toMatchObject({ name: 'main', open: true });
      expect((await run(['status'], '', env)).out).toContain('6 of 6 storage nodes reachable');
      expect(await run(['health'], '', env)).toMatchObject({ code: 0, out: 'ready\n' });
      expect(await run(['health', '--storage-node', status.nodes[0].address])).toMatchObject({ code: 0 });

      // A zone whose process is killed is reported and started again; writes go on.
      process.kill(pidOf(`--data=${join(data, 'nodes')}`, '--node-id=az1-a,az1-b'), 'SIGKILL');
      expect(await run(['sql', '-e', "insert into t(b) values ('ø')"], '', env)).toMatchObject({ code: 0 });
      await until(() => up.out.includes('az1 is running again'), 'az1 back');
      expect(up.out).toContain('az1 exited (SIGKILL); restarting it');
      expect(await run(['sql', '-e', "delete from t where b = 'ø'"], '', env)).toMatchObject({ code: 0 });

      const file = join(folder, 'out.sqlite');
      expect(await run(['export', 'main', file], '', env)).toMatchObject({ code: 0 });
      expect(await run(['export', 'main', file], '', env)).toMatchObject({ code: 1 });
      if (hasStockSqlite) {
        expect(stockQuery(readFileSync(file), 'pragma integrity_check; select b from t')).toBe('ok\né');
      }
      const imported = await run(['import', file, 'copy', '--json'], '', env);
      expect(JSON.parse(imported.out)).toMatchObject({ volume: 'copy', bytes: readFileSync(file).length });
      expect(await run(['import', file, 'copy'], '', env)).toMatchObject({
        code: 1,
        err: expect.stringContaining('NOT_EMPTY'),
      });
      // SQLite reads a write-ahead log as far as it is valid, and this one has no valid content.
      writeFileSync(`${file}-wal`, 'x');
      expect(await run(['import', file, 'other'], '', env)).toMatchObject({ code: 0, err: '' });
      expect(await run(['sql', `${url}/copy`, '--csv', '-e', 'select b from t'])).toMatchObject({
        out: 'b\né\n',
      });
      expect((await run(['volumes', '--json'], '', env)).out).toContain('"copy"');
      expect(await run(['volumes', 'create', 'copy'], '', env)).toMatchObject({
        code: 1,
        err: expect.stringContaining('VOLUME_EXISTS'),
      });

      const stopping = finished(up);
      up.kill('SIGINT');
      expect(await stopping).toMatchObject({ code: 130, out: expect.stringContaining('Stopped.') });
      expect(existsSync(join(data, 'up.lock'))).toBe(false);

      up = launch(['up', '--data', data, '--port', port]);
      await until(() => up.out.includes('Ready in'), 'ready again');
      expect(await run(['sql', '--csv', '-e', 'select b from t'], '', env)).toMatchObject({
        code: 0,
        out: 'b\né\n',
      });

      // After SIGKILL, `up` leaves no process behind, and the next one takes the directory.
      up.kill('SIGKILL');
      await finished(up);
      up = launch(['up', '--data', data, '--port', port, '--storage-processes', '6']);
      await until(() => up.out.includes('Ready in') || up.exitCode !== null, 'ready after a kill');
      expect(up.exitCode, up.err).toBeNull();
      process.kill(pidOf(`--data=${join(data, 'nodes', 'az1-a')}`), 'SIGKILL');
      await until(() => up.out.includes('az1-a is running again'), 'az1-a back');
      expect(await run(['sql', '--csv', '-e', 'select b from t'], '', env)).toMatchObject({
        code: 0,
        out: 'b\né\n',
      });
      const ended = finished(up);
      up.kill('SIGTERM');
      expect(await ended).toMatchObject({ code: 0 });
    },
    3 * SLOW_MS,
  );
});
