/** Host names and `tidemark sql PATTERN`, with real clients and commands against two compute nodes. */
import { execFile } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createClient } from '@libsql/client';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { postJson } from '../../../support/clients/raw-clients.ts';
import {
  canResolveNatively,
  LOCALHOST_NAMES,
  nativeLocalhostNames,
  resolveLocalhostNames,
} from '../../../support/network/localhost-names.ts';
import { isNginxInstalled, startNginx } from '../../../support/network/nginx.ts';
import { MAIN, RealCluster } from '../../../support/processes/real-cluster.ts';
import { startReplicaProcess } from '../../../support/clients/replica-process.ts';

const WHO = 'SELECT name FROM who';
let cluster: RealCluster;

const urlOf = (volume: string, at = cluster.url()): string =>
  at.replace('127.0.0.1', `${volume}-org.db.localhost`);

async function firstValue(url: string, sql = WHO): Promise<unknown> {
  const client = createClient({ url });
  return (await client.execute(sql).finally(() => client.close())).rows[0]?.[0];
}

function tidemark(...args: readonly string[]): Promise<{ code: unknown; out: string; err: string }> {
  const env = { ...process.env, ...LOCALHOST_NAMES, TIDEMARK_URL: urlOf('t-1') };
  return new Promise((resolve) => {
    execFile(process.execPath, [MAIN, ...args], { env, maxBuffer: 2 ** 26 }, (error, out, err) =>
      resolve({ code: error?.code ?? 0, out, err }),
    );
  });
}

beforeAll(async () => {
  await resolveLocalhostNames();
  cluster = await RealCluster.start({
    separate: [],
    environment: { TIDEMARK_VOLUME_DOMAIN: '{volume}-org.db.localhost' },
  });
  await cluster.startCompute('compute-2');
  for (const name of ['main', 't-10', 't-2', 't-1']) {
    if (name !== 'main') await postJson(`${cluster.url()}/-/volumes`, { name });
    await firstValue(
      `${cluster.url()}/${name}/`,
      `CREATE TABLE who AS SELECT '${name}' AS name${name === 't-2' ? ', 7 AS volume' : ''}`,
    );
  }
});
afterAll(() => cluster?.destroy());

describe('a host name', () => {
  it.each(['http', 'ws'])('addresses its volume over %s, through another compute node', async (scheme) => {
    const at = cluster.url('compute-2').replace('http', scheme);
    const { lsn } = (await (await fetch(`${urlOf('t-1')}/-/volumes/t-1/moment`)).json()) as { lsn: number };
    for (const path of ['', '/t-1', '/~read/', `/@lsn:${lsn}/`])
      expect(await firstValue(urlOf('t-1', at) + path)).toBe('t-1');
    await expect(firstValue(urlOf('unknown', at))).rejects.toThrow(/VOLUME_NOT_FOUND|404/);
    await expect(firstValue(`${urlOf('t-1', at)}/main/`)).rejects.toThrow(/BAD_REQUEST|400/);
  });

  it("continues a stream at any compute node, but not at another volume's host", async () => {
    const send = (url: string, baton: string | null, sql: string) =>
      postJson(`${url}/v2/pipeline`, { baton, requests: [{ type: 'execute', stmt: { sql } }] });
    const begun = await send(urlOf('t-1'), null, 'BEGIN');
    const { body } = await send(urlOf('t-1', cluster.url('compute-2')), begun.body.baton, WHO);
    expect(body.base_url).toBeNull();
    expect(body.results[0].response.result.rows[0][0].value).toBe('t-1');
    expect((await send(urlOf('t-2'), body.baton, WHO)).body.code).toBe('BATON_INVALID');
    await send(urlOf('t-1'), body.baton, 'ROLLBACK');
  });

  it('sends a browser to the console of its volume', async () => {
    const response = await fetch(urlOf('t-2'), { headers: { accept: 'text/html' }, redirect: 'manual' });
    expect(response.headers.get('location')).toBe('/-/#/t-2');
  });

  it.runIf(isNginxInstalled()).each(['Host', 'X-Forwarded-Host'])(
    'passes through nginx in %s',
    async (header) => {
      const upstreams = ['compute-1', 'compute-2'].map((name) => cluster.addressOf(name));
      const nginx = await startNginx(
        join(cluster.directory, header),
        upstreams,
        `proxy_set_header ${header} $http_host;`,
      );
      onTestFinished(() => nginx.stop());
      for (const at of [nginx.http10Url, nginx.http11Url, nginx.http11Url.replace('http', 'ws')])
        expect(await firstValue(urlOf('t-2', at))).toBe('t-2');
      expect(await (await fetch(`${urlOf('t-2', nginx.http10Url)}/dump`)).text()).toContain("'t-2'");
    },
  );

  it.runIf(canResolveNatively())('serves an embedded replica', async () => {
    const replicas = startReplicaProcess(nativeLocalhostNames(cluster.directory));
    onTestFinished(() => replicas.stop());
    const replica = await replicas.clients.make('createClient', {
      url: `file:${join(cluster.directory, 'replica.db')}`,
      syncUrl: urlOf('t-2', cluster.url('compute-2')),
    });
    await replica.call('sync');
    expect((await replica.call('execute', WHO)).rows).toEqual([['t-2']]);
    await replica.call('execute', 'CREATE TABLE from_replica (a)');
    expect(await firstValue(`${cluster.url()}/t-2/`, 'SELECT count(*) FROM from_replica')).toBe(0);
  });

  it('is covered by a wildcard certificate', async () => {
    const directory = join(cluster.directory, 'certs');
    await tidemark('certs', 'create', '--dir', directory, '--host', '*.db.localhost');
    const certificate = new X509Certificate(readFileSync(join(directory, 'node.crt')));
    expect(certificate.checkHost('t-1-org.db.localhost')).toBe('*.db.localhost');
  });

  it('is printed by commands', async () => {
    expect((await tidemark('volumes', 'create', 'new', '--url', cluster.url())).out).toContain(
      `at ${urlOf('new')}\n`,
    );
    expect((await tidemark('clone', 't-2', 'copy')).out).toContain(`Its URL is ${urlOf('copy')},`);
  });

  it('is the default volume of commands, which can still name another', async () => {
    expect((await tidemark('sql', `${urlOf('t-2')}/~read/`, '--csv', '-e', WHO)).out).toBe('name\nt-2\n');
    expect((await tidemark('sql', 'main', '--csv', '-e', WHO)).out).toBe('name\nmain\n');
    expect((await tidemark('sql', `${urlOf('t-2')}/main/`, '-e', WHO)).err).toContain(
      "the path names 'main'",
    );
    expect((await tidemark('snapshot', 'list')).out).toContain('t-1');
    expect(await tidemark('window', 't-2')).toMatchObject({ code: 0 });
    const folder = join(cluster.directory, 'migrations');
    mkdirSync(folder);
    writeFileSync(join(folder, '1_first.sql'), 'CREATE TABLE migrated (a);');
    const { out } = await tidemark('migrate', folder, '--dry-run', '--json');
    expect(JSON.parse(out).volumes).toMatchObject([{ volume: 't-1', state: 'behind' }]);
  });
});

describe('tidemark sql PATTERN', () => {
  it('never puts a value under the wrong column', async () => {
    expect(JSON.parse((await tidemark('sql', 't-*', '--json', '-e', 'SELECT * FROM who')).out)).toEqual([
      { volume: 't-1', name: 't-1' },
      { volume: 't-2', name: 't-2', 'volume:1': 7 },
      { volume: 't-10', name: 't-10' },
    ]);
    expect(await tidemark('sql', 't-*', '--csv', '-e', 'SELECT * FROM who')).toEqual({
      code: 1,
      out: 'volume,name\nt-1,t-1\nt-10,t-10\n',
      err: expect.stringMatching(/^t-2: .* differ/),
    });
  });

  it('writes only when confirmed, and names each failure', async () => {
    const write = 'WITH one AS (SELECT 1) UPDATE who SET volume = volume + 1';
    expect(await tidemark('sql', 't-*', '-e', write)).toMatchObject({
      code: 2,
      err: expect.stringContaining('--yes'),
    });
    expect(await tidemark('sql', 't-*', '--csv', '--yes', '-e', write)).toEqual({
      code: 1,
      out: 'volume,changes\nt-2,1\n',
      err: expect.stringContaining('Failed on 2 of 3: t-1, t-10'),
    });
    expect(await firstValue(urlOf('t-2'), 'SELECT volume FROM who')).toBe(8);
  });

  it.each(['PRAGMA user_version = 3', 'VACUUM', 'ANALYZE', 'CREATE TABLE more (a)'])(
    'takes %s for a write',
    async (sql) => {
      expect((await tidemark('sql', 't-2*', '-e', sql)).err).toContain('--yes');
    },
  );

  it.each([
    ['none-*', WHO, 'no volume matches'],
    ['T_*', WHO, 'not a valid pattern'],
    ['t-*', `${WHO}; ${WHO}`, 'exactly one'],
  ])('refuses %s with %s', async (pattern, sql, message) => {
    expect((await tidemark('sql', pattern, '-e', sql)).err).toContain(message);
  });

  it('prints large results in order, after the primary has died', async () => {
    await cluster.signal('compute-1', 'SIGKILL');
    const sql =
      "WITH n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n LIMIT 4000) SELECT printf('%0500d', i) FROM n, who";
    const { out, ...rest } = await tidemark(
      'sql',
      't-*',
      '--url',
      cluster.url('compute-2'),
      '--csv',
      '--no-headers',
      '-e',
      sql,
    );
    expect(rest).toEqual({ code: 0, err: '' });
    const expected = ['t-1', 't-2', 't-10'].flatMap((name) =>
      Array.from({ length: 4000 }, (_, i) => `${name},${i}\n`),
    );
    expect(out.replace(/,0+(?=\d)/g, ',')).toBe(expected.join(''));
  });
});
