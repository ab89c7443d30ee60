/** `tidemark analyze` as a process, against a real cluster. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdir, readFile, stat, writeFile } from 'node:fs/promises';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { PassThrough, pipeline } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { createClient } from '@libsql/client';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { CopyClient } from '../../../../cli/features/analytics/copy-client.ts';
import { DuckSession, textLiteral } from '../../../../cli/features/analytics/duckdb.ts';
import { LocalCopy } from '../../../../cli/features/analytics/local-copy.ts';
import { parseTarget } from '../../../../client/remote/target.ts';
import { query } from '../../../../compute-node/sql-client/sql-client.ts';
import {
  ChangingSchemas,
  EXPECTED_FAILURE,
  type TextRows,
} from '../../../support/features/analytics/changing-schemas.ts';
import { contentsOfCopy, contentsOfSqlite } from '../../../support/features/analytics/copy-contents.ts';
import { MAIN, RealCluster } from '../../../support/processes/real-cluster.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { TokenMaker } from '../../../support/clients/token-maker.ts';
import { eventually } from '../../../support/until.ts';

const TOKEN = 'administrator';
const SEEDS = Array.from({ length: Number(process.env.TIDEMARK_COPY_SEEDS ?? 2) }, (_, index) => index + 1);
const COUNT = ['--csv', '--no-headers', '-e', 'select count(*) from t'];
const ENDLESS = 'select count(*) from range(1000000000000) where hash(range) = 3';
const fill = (count: number) =>
  `with recursive n(i) as (select 1 union all select i + 1 from n limit ${count}) insert into t (v) select printf('%0100d', i) from n`;

let cluster: RealCluster;
let tokens: TokenMaker;
let readToken: string;

beforeAll(async () => {
  tokens = await TokenMaker.start();
  readToken = await tokens.token([{ volumes: '*', role: 'read' }], {});
  cluster = await RealCluster.start({
    separate: [],
    environment: { TIDEMARK_AUTH_TOKEN: TOKEN, TIDEMARK_AUTH_KEYS: tokens.path },
  });
  await cluster.startCompute('compute-2');
});

afterAll(async () => {
  await cluster.destroy();
  await tokens.close();
  expect(cluster.crashes).toEqual([]);
});

async function admin(method: string, path: string, body?: object): Promise<Record<string, unknown>> {
  const headers = { authorization: `Bearer ${TOKEN}` };
  const response = await fetch(`${cluster.url()}/-/${path}`, { method, headers, body: JSON.stringify(body) });
  const text = await response.text();
  expect(response.ok, text).toBe(true);
  return JSON.parse(text.trim().split('\n').at(-1) ?? '');
}

async function sql(volume: string, ...statements: string[]): Promise<string[][]> {
  const client = createClient({ url: `${cluster.url()}/${volume}/`, authToken: TOKEN });
  const running =
    statements.length === 1
      ? client.execute(statements[0]!)
      : client.batch(statements).then(([first]) => first!);
  const { rows } = await running.finally(() => client.close());
  return rows.map((row) => Array.from(row, String));
}

const rowsOf =
  (volume: string): TextRows =>
  (statement) =>
    sql(volume, statement);
const copyOf = (volume: string): string => join(cluster.directory, `${volume}'s.duckdb`);

async function createVolume(name: string, rows: number): Promise<void> {
  await admin('POST', 'volumes', { name });
  await sql(name, 'create table t (id integer primary key, v)', fill(rows));
}

/** Starts the command with a token that can only read, at the second compute node. */
function start(args: readonly string[], input = '', variables = {}) {
  const env = {
    ...process.env,
    ...variables,
    TIDEMARK_URL: cluster.url('compute-2'),
    TIDEMARK_AUTH_TOKEN: readToken,
    XDG_CACHE_HOME: cluster.directory,
    TMPDIR: cluster.directory,
  };
  const child = spawn(process.execPath, [MAIN, 'analyze', ...args], { env, cwd: cluster.directory });
  onTestFinished(() => void child.kill('SIGKILL'));
  child.stdin.on('error', () => undefined).end(input);
  const seen = { out: '', err: '' };
  child.stdout.on('data', (text) => (seen.out += text));
  child.stderr.on('data', (text) => (seen.err += text));
  return { child, seen, ended: once(child, 'close').then(([code]) => ({ code, ...seen })) };
}

const analyze = (...args: string[]) => start(args).ended;

/** Opens the file as another program would. */
async function inspect(path: string) {
  const session = await DuckSession.open({});
  try {
    await session.run(`ATTACH ${textLiteral(path)} AS other (READ_ONLY); USE other`);
    const { cursor } = JSON.parse(String(await session.firstRow('FROM _tidemark.state')));
    return { cursor: cursor as string | null, contents: await contentsOfCopy(session.connection) };
  } finally {
    session.close();
  }
}

it.each(SEEDS)(
  'keeps a copy equal to a commit through migrations, backtracks, failovers and kills (seed %i)',
  async (seed) => {
    const random = new SeededRandom(seed);
    const volume = `random-${seed}`;
    await admin('POST', 'volumes', { name: volume });
    const schemas = new ChangingSchemas(random, rowsOf(volume));
    const write = async (count: number): Promise<void> => {
      for (let left = count; left > 0; left -= 1)
        await sql(volume, ...(await schemas.next())).catch((error) =>
          expect(String(error)).toMatch(EXPECTED_FAILURE),
        );
    };
    const args = [volume, '--copy', copyOf(volume)];
    const lsns: unknown[] = [];
    let [messages, runMs] = ['', 1_000];
    for (let round = 0; round < 6; round += 1) {
      await write(8);
      lsns.push((await admin('GET', `volumes/${volume}/moment`)).lsn);
      if (round === 2) await admin('POST', `volumes/${volume}/failover`, {});
      if (round % 2 === 1)
        await admin('POST', `volumes/${volume}/backtrack`, { to: `lsn:${random.pick(lsns)}` });

      const killed = start([...args, '--follow']);
      await Promise.all([write(4), sleep(runMs * (0.4 + 0.6 * random.next()))]);
      killed.child.kill('SIGKILL');
      messages += (await killed.ended).err;
      if ((await stat(copyOf(volume)).catch(() => null)) !== null) {
        const { cursor, contents } = await inspect(copyOf(volume));
        const [, lsn, , snapshot] = cursor?.split('.') ?? [];
        const isComplete = lsn !== undefined && snapshot === undefined;
        expect(contents).toEqual(isComplete ? await contentsOfSqlite(rowsOf(`${volume}@lsn:${lsn}`)) : {});
      }

      const startedMs = performance.now();
      const { code, err } = await analyze(...args);
      runMs = performance.now() - startedMs;
      messages += err;
      expect(code, err).toBe(0);
      expect((await inspect(copyOf(volume))).contents).toEqual(await contentsOfSqlite(rowsOf(volume)));
    }
    expect(new Set(messages.match(/, because .*/g))).toEqual(new Set([', because there is no copy yet.']));
  },
);

/** Returns the URL of a proxy that passes the first megabyte of responses, and then calls `atLimit` once. */
async function limitedProxy(atLimit: (upstream: Socket) => void): Promise<string> {
  let passedBytes = 0;
  const server = createServer((client) => {
    const upstream = connect(Number(new URL(cluster.url()).port), '127.0.0.1');
    pipeline(client, upstream, client, () => {});
    upstream.on('data', ({ length }) => {
      if (passedBytes < 1e6 && passedBytes + length >= 1e6) atLimit(upstream);
      passedBytes += length;
    });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

it('resumes a load after a kill and after a broken connection', async () => {
  await createVolume('large', 20_000);
  await sql('large', 'create view w as select 1');
  const path = copyOf('large');
  const scratchFolders = async () =>
    (await readdir(cluster.directory)).filter((name) => name.startsWith('tidemark-analyze-'));
  const before = await scratchFolders();
  const first = start([
    'large',
    '--copy',
    path,
    '--url',
    await limitedProxy((upstream) => upstream.unpipe()),
  ]);
  // This notice follows the first transaction.
  await expect.poll(() => first.seen.err).toContain('not copied');
  expect((await stat(`${path}.wal`)).mode & 0o777).toBe(0o600);
  first.child.kill('SIGKILL');
  await first.ended;
  const [scratch] = (await scratchFolders()).filter((name) => !before.includes(name));
  expect(scratch).toBeDefined();
  expect((await inspect(path)).contents).toEqual({});
  await sql('large', 'delete from t where id % 1000 = 0');
  const url = await limitedProxy((upstream) => upstream.destroy());
  expect(await analyze('large', '--copy', path, '--url', url, ...COUNT)).toMatchObject({
    code: 0,
    out: '19980\n',
    err: expect.stringMatching(/^Resuming the load.*reconnecting/s),
  });
  expect(await readdir(cluster.directory)).not.toContain(scratch);
});

it('prints exact values, keeps its default copy private, and refuses to change it', async () => {
  await createVolume('main-like', 1);
  await sql('main-like', "insert into t values (9223372036854775807, char(65279) || 'a')");
  const select =
    "select id, v, 1::int i, 2::double d, 0.5 n, 'nan'::double nan, date '2026-01-02' dt from t where id > 1;";
  const { out, err } = await start(['main-like', '--json'], select).ended;
  expect(out.replace('\\ufeff', '\ufeff')).toBe(
    '[{"id":9223372036854775807,"v":"\ufeffa","i":1,"d":2.0,"n":0.5,"nan":"NaN","dt":"2026-01-02"}]\n',
  );
  expect(err).toContain(`main-like@lsn:${(await admin('GET', 'volumes/main-like/moment')).lsn} `);
  const path = /into (.*), because/.exec(err)?.[1] ?? '';
  expect(path.startsWith(join(cluster.directory, 'tidemark'))).toBe(true);
  expect([(await stat(path)).mode & 0o777, (await stat(join(path, '..'))).mode & 0o777]).toEqual([
    0o600, 0o700,
  ]);

  const writes = [
    'delete from t',
    'drop view t',
    'delete from _tidemark.t1',
    'create table u (a int)',
    "attach ':memory:' as x",
    `copy t to ${textLiteral(path)}`,
    `copy t to /* to 'other.csv' */ "${path}"`,
    'use memory; detach copy',
  ];
  const refused = await analyze(
    'main-like',
    '-e',
    '.bail off',
    ...writes.flatMap((statement) => ['-e', statement]),
  );
  expect([refused.code, refused.err.match(/ is read-only|belongs to an attached database/g)?.length]).toEqual(
    [1, writes.length],
  );
  const exported = ["copy t to 'all.parquet'", "select count(*) from 'all.parquet'"].flatMap((statement) => [
    '-e',
    statement,
  ]);
  expect(await analyze('main-like', ...COUNT, ...exported)).toMatchObject({ code: 0, out: '2\n2\n' });
  const failsLate = "select if(range < 900000, 0, error('late')) from range(1000000)";
  expect(await analyze('main-like', '--csv', '-e', failsLate)).toMatchObject({
    code: 1,
    err: expect.stringContaining('late'),
  });
});

it("converts times in UTC, whatever the machine's zone and calendar", async () => {
  const select =
    'select to_timestamp(1772330400)::date, to_timestamp(1772330400), year(to_timestamp(1772330400));';
  const far = { TZ: 'America/New_York', LC_ALL: 'th_TH.UTF-8' };
  await createVolume('times', 1);
  const { out } = await start(['times', '--csv', '--no-headers'], select, far).ended;
  expect(out).toBe('2026-03-01,2026-03-01 02:00:00+00,2026\n');
});

it('loads mixed columns in bounded memory', async () => {
  const names = Array.from({ length: 8 }, (_, index) => `c${index}`);
  await admin('POST', 'volumes', { name: 'mixed' });
  await sql(
    'mixed',
    `create table t (${names})`,
    `insert into t values (${names.map(() => "''")})`,
    `with recursive n(i) as (select 1 union all select i + 1 from n limit 20000) insert into t select ${names.map(() => 'i')} from n`,
  );
  const report = 'process.on("exit", () => console.error("peak KiB", process.resourceUsage().maxRSS))';
  const NODE_OPTIONS = `--import=data:text/javascript,${encodeURIComponent(report)}`;
  const { out, err } = await start(['mixed', ...COUNT], '', { NODE_OPTIONS }).ended;
  expect(out).toBe('20001\n');
  expect(Number(/peak KiB (\d+)/.exec(err)?.[1])).toBeLessThan(600 * 1024);
});

it('loads again when the copy cannot be continued, and says why', async () => {
  await createVolume('one', 1);
  await createVolume('two', 2);
  const path = copyOf('shared');
  const expectLoad = async (reason: string, count: number, ...args: string[]) =>
    expect(await analyze(...args, '--copy', path, ...COUNT)).toMatchObject({
      out: `${count}\n`,
      err: expect.stringContaining(reason),
    });
  await expectLoad('no copy yet', 1, 'one');
  await expectLoad('another volume', 2, 'two');
  const { lsn } = await admin('GET', 'volumes/two/moment');
  await sql('two', fill(1), 'create table other (a)');
  expect(await analyze('two', '--copy', path, '--table', 'typo')).toMatchObject({ code: 2 });
  expect(Object.keys((await inspect(path)).contents)).toEqual(['t']);
  await expectLoad('another selection', 3, 'two', '--table', 'T');
  expect(Object.keys((await inspect(path)).contents)).toEqual(['t']);
  await expectLoad('another point in time', 2, `two@lsn:${lsn}`, '--table', 't');
  await sql('two', fill(1));
  await admin('PUT', 'volumes/two/window', { windowMs: 1_000 });
  await eventually(
    async () => expect((await admin('GET', 'volumes/two/window')).floorLsn).toBeGreaterThan(Number(lsn)),
    { interval: 500 },
  );
  await expectLoad('older than the history window', 4, 'two', '--table', 't');
});

it('folds the case of a selected table as SQLite does', async () => {
  await createVolume('accents', 1);
  await sql('accents', 'create table Über (a)', 'create table über (a)');
  const path = copyOf('accents');
  expect(await analyze('accents', '--copy', path, '--table', 'ÜBER')).toMatchObject({ code: 0 });
  expect(Object.keys((await inspect(path)).contents)).toEqual(['Über']);
});

it('does not wait for the LSN of a volume that was replaced while the file was busy', async () => {
  await createVolume('replaced', 1);
  const path = copyOf('replaced');
  await analyze('replaced', '--copy', path);
  await sql('replaced', fill(2_000));
  const reader = await DuckSession.open({});
  await reader.run(`ATTACH ${textLiteral(path)} AS busy (READ_ONLY)`);
  const waiting = start(['replaced', '--copy', path, ...COUNT]);
  await expect.poll(() => waiting.seen.err).toContain('Waiting');
  await admin('DELETE', 'volumes/replaced?force=true');
  await createVolume('replaced', 2);
  reader.close();
  expect(await waiting.ended).toMatchObject({ code: 0, out: '2\n' });
});

it('leaves alone a file that is not a copy', async () => {
  const [text, database] = [copyOf('text'), copyOf('foreign')];
  await writeFile(text, 'a report');
  const session = await DuckSession.open({});
  await session
    .run(`ATTACH ${textLiteral(database)} AS own; CREATE TABLE own.t AS SELECT 1`)
    .finally(() => session.close());
  for (const path of [text, database]) {
    const before = await readFile(path);
    expect(await analyze('--copy', path)).toMatchObject({
      code: 2,
      err: expect.stringContaining('is not a copy'),
    });
    expect((await readFile(path)).equals(before)).toBe(true);
  }
});

it('follows a deployment through its switch and rollback, while other commands use the copy', async () => {
  await createVolume('shop', 3);
  const args = ['shop', '--copy', copyOf('shop')];
  const follower = start([...args, '--follow', ...COUNT]);
  await expect.poll(() => follower.seen.out).toBe('3\n');
  await admin('POST', 'deployments/shop');
  await sql('shop-green', "alter table t add column added default 'new'");
  await admin('POST', 'deployments/shop/follow', {});
  await sql('shop', fill(1));
  await admin('POST', 'deployments/shop/verify');
  await admin('POST', 'deployments/shop/switch', {});
  const added = await analyze(...args, '--csv', '-e', 'select added, count(*) n from t group by 1');
  expect(added).toMatchObject({ out: 'added,n\nnew,4\n', err: expect.not.stringContaining('Loading') });
  await admin('POST', 'deployments/shop/rollback', {});
  await sql('shop', fill(1));
  await expect.poll(() => follower.seen.out).toMatch(/5\n$/);
  follower.child.kill('SIGTERM');
  const { code, err } = await follower.ended;
  expect([code, err.match(/Loading/g)?.length]).toEqual([0, 1]);
  expect((await inspect(copyOf('shop'))).contents).toEqual(await contentsOfSqlite(rowsOf('shop')));
});

it('stops following at a failed statement, and at SIGTERM during a long one', async () => {
  await createVolume('stopped', 1);
  expect(await analyze('stopped', '--follow', '-e', 'selec')).toMatchObject({ code: 1 });
  const follower = start(['stopped', '--follow', ...COUNT, '-e', '.print next', '-e', ENDLESS]);
  await expect.poll(() => follower.seen.out).toContain('next');
  follower.child.kill('SIGTERM');
  expect((await follower.ended).code).toBe(0);
});

it('updates the copy of an interactive shell between transactions, and frees the file meanwhile', async () => {
  await createVolume('typed', 1);
  const target = parseTarget(`${cluster.url()}/typed`, readToken);
  const path = copyOf('typed');
  const copy = new LocalCopy({
    target,
    when: null,
    selection: [],
    path,
    isDefaultPath: false,
    stderr: new PassThrough().resume(),
  });
  const client = await CopyClient.open(copy, true, new AbortController().signal);
  onTestFinished(() => client.close());
  const count = async () => (await query(client, 'select count(*) from t'))[0]?.[0];
  await query(client, 'create temp table kept as from t');
  await sql('typed', fill(1));
  expect((await analyze('typed', '--copy', path, ...COUNT)).out).toBe('2\n');
  await sql('typed', fill(1));
  await query(client, 'begin');
  await sql('typed', fill(1));
  const waiting = start(['typed', '--copy', path, ...COUNT]);
  await expect.poll(() => waiting.seen.err).toContain(`Waiting for process ${process.pid}`);
  expect(await count()).toBe(3n);
  await query(client, 'commit');
  expect((await waiting.ended).out).toBe('4\n');

  const endless = query(client, ENDLESS);
  setTimeout(() => client.interrupt(), 500);
  await expect(endless).rejects.toMatchObject({
    code: 'INTERRUPTED',
  });
  expect([await count(), await query(client, 'select count(*) from kept')]).toEqual([4n, [[1n]]]);
});
