/**
 * Tests Turso's platform API with its unchanged client, on two compute nodes. The last test is a whole application, and
 * TIDEMARK_TEST_CUSTOMERS sets its size.
 */
import { execFile } from 'node:child_process';
import { generateKeyPairSync } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { type Client, createClient } from '@libsql/client';
import { createClient as createPlatform } from '@tursodatabase/api';
import { decodeJwt, SignJWT } from 'jose';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { inParallel } from '../../../../bench/many-volumes.ts';
import { resolveLocalhostNames } from '../../../support/network/localhost-names.ts';
import { MAIN, RealCluster } from '../../../support/processes/real-cluster.ts';

const CUSTOMERS = Number(process.env.TIDEMARK_TEST_CUSTOMERS ?? 60);
const ADMINISTRATOR = 'the-administrator';
const NODES = ['compute-1', 'compute-2'];
const seed = { type: 'database', name: 'template' } as const;
const folder = mkdtempSync(join(tmpdir(), 'tidemark-platform-'));
const { privateKey } = generateKeyPairSync('ed25519');
/** The default range would be empty just after the end of a month. */
const RANGE = { from: new Date(Date.now() - 7_200_000), to: new Date(Date.now() + 7_200_000) };
let cluster: RealCluster;

const baseUrl = (node = 0) => `${cluster.url(NODES[node])}/-/turso/v1/`;
const platform = (node = 0, token = ADMINISTRATOR, org = 'any') =>
  createPlatform({ baseUrl: baseUrl(node), org, token });
const hostOf = (name: string, node = 0) => `${name}.db.localhost:${new URL(baseUrl(node)).port}`;

function using<T>(host: string, authToken: string, work: (db: Client) => Promise<T>) {
  const db = createClient({ url: `http://${host}`, authToken });
  return work(db).finally(() => db.close());
}

const query = (host: string, token: string, sql: string) =>
  using(host, token, async (db) => (await db.execute(sql)).rows.map((row) => row[0]));

/** The package has no call for the configuration. */
async function send(method: string, path: string, body?: unknown, node = 0, token = ADMINISTRATOR) {
  const response = await fetch(`${baseUrl(node)}organizations/any/${path}`, {
    method,
    headers: { authorization: `Bearer ${token}` },
    body: typeof body === 'string' ? body : JSON.stringify(body),
  });
  return { status: response.status, ...((await response.json()) as object) };
}

beforeAll(async () => {
  await resolveLocalhostNames();
  writeFileSync(join(folder, 'key'), privateKey.export({ type: 'pkcs8', format: 'pem' }));
  const environment = {
    TIDEMARK_AUTH_TOKEN: ADMINISTRATOR,
    TIDEMARK_TOKEN_SIGNING_KEY: join(folder, 'key'),
    TIDEMARK_VOLUME_DOMAIN: 'db.localhost',
    TIDEMARK_AUDIT_LOG: join(folder, 'audit.log'),
  };
  cluster = await RealCluster.start({ separate: [], deadlineFactor: 4, environment });
  await cluster.startCompute('compute-2');
  const { hostname } = await platform().databases.create('template', { group: 'default' });
  await query(hostname, ADMINISTRATOR, 'CREATE TABLE note(id INTEGER PRIMARY KEY, body)');
});

afterAll(async () => {
  const crashes = cluster?.crashes;
  await cluster?.destroy();
  rmSync(folder, { recursive: true });
  expect(crashes).toEqual([]);
});

it.each([{}, { seed }])('gives two creations of one name one database and one 409: %j', async (options) => {
  const results = await Promise.allSettled(
    [0, 1].map((node) => platform(node).databases.create('twice', options)),
  );
  const [won, lost] = results.sort((a, b) => a.status.localeCompare(b.status));
  const found = await platform(1).databases.get('twice');
  expect(won).toMatchObject({ value: { name: 'twice', id: found.id } });
  expect(lost).toMatchObject({ reason: { status: 409, message: expect.stringContaining('already exists') } });
  expect(found.database_type).toBe('libsql');
  expect(found.hostname).toBe(hostOf('twice', 1));
  expect(await platform(1).databases.list({ group: 'default' })).toContainEqual(found);
  expect(await platform().databases.delete('twice')).toEqual({ database: 'twice' });
  for (const call of ['get', 'delete', 'createToken', 'rotateTokens', 'usage'] as const)
    await expect(platform(1).databases[call]('twice'), call).rejects.toMatchObject({ status: 404 });
});

it('seeds from a point in time, with a size limit that can be lifted', async () => {
  const source = await platform().databases.create('source', { seed });
  await query(source.hostname, ADMINISTRATOR, "INSERT INTO note VALUES (1, 'early')");
  await sleep(5);
  const timestamp = new Date();
  await sleep(5);
  await query(source.hostname, ADMINISTRATOR, "INSERT INTO note VALUES (2, 'late')");
  const options = { seed: { ...seed, name: 'source', timestamp }, size_limit: '100kb' };
  const { hostname } = await platform(1).databases.create('past', options);
  expect(await query(hostname, ADMINISTRATOR, 'SELECT body FROM note')).toEqual(['early']);
  const grow = () => query(hostname, ADMINISTRATOR, 'INSERT INTO note(body) VALUES (zeroblob(200000))');
  await expect(grow()).rejects.toMatchObject({ code: 'SQLITE_FULL' });
  expect(await send('GET', 'databases/past/configuration')).toMatchObject({ size_limit: '100000' });
  expect(
    await send('PATCH', 'databases/past/configuration', { size_limit: '1.5MiB', delete_protection: true }),
  ).toEqual({
    status: 200,
    size_limit: '1572864',
    allow_attach: false,
    block_reads: false,
    block_writes: false,
    delete_protection: true,
  });
  await grow();
  await expect(platform().databases.delete('past')).rejects.toMatchObject({ status: 409 });
  await send('PATCH', 'databases/past/configuration', { block_reads: true });
  await expect(platform(1).databases.create('copy', { seed: { ...seed, name: 'past' } })).rejects.toThrow(
    /blocked/,
  );
});

it('issues tokens with the requested role and lifetime', async () => {
  const options = { authorization: 'read-only', expiration: '2w1d30m' } as const;
  const lifetime = 15 * 86_400 + 1_800;
  const earliest = Math.floor(Date.now() / 1_000) + lifetime;
  const bound = await platform().databases.createToken('template', options);
  const group = await platform().groups.createToken('default', options);
  for (const { jwt } of [bound, group]) {
    expect(decodeJwt(jwt).exp).toBeGreaterThanOrEqual(earliest);
    expect(decodeJwt(jwt).exp).toBeLessThanOrEqual(Math.ceil(Date.now() / 1_000) + lifetime);
    expect(await query(hostOf('template', 1), jwt, 'SELECT count(*) FROM note')).toEqual([0]);
    await expect(query(hostOf('template'), jwt, 'DELETE FROM note')).rejects.toMatchObject({
      code: 'SQLITE_AUTH',
    });
  }
  for (const { jwt } of [bound, group])
    await expect(query(hostOf('main'), jwt, 'SELECT 1')).rejects.toMatchObject({ code: 'FORBIDDEN' });
  expect(await send('POST', 'databases/template/auth/tokens')).toEqual({
    status: 200,
    jwt: expect.any(String),
  });
});

async function admin(method: string, path: string, body: object = {}): Promise<void> {
  const headers = { authorization: `Bearer ${ADMINISTRATOR}` };
  const response = await fetch(`${cluster.url()}/-/${path}`, { method, headers, body: JSON.stringify(body) });
  const text = await response.text();
  expect(response.ok && !text.includes('"error":{'), text).toBe(true);
}

const namesIn = async (group: string, org = 'any') =>
  (await platform(1, ADMINISTRATOR, org).databases.list({ group })).map(({ name }) => name);

it('keeps lists to their group and organization, through resets and deployments', async () => {
  const { databases } = platform();
  await databases.create('live', { group: 'production', seed });
  await databases.create('trial', { group: 'staging', seed: { ...seed, name: 'live' } });
  await databases.create('blank', { groupId: 'staging' });
  await platform(0, ADMINISTRATOR, 'other').databases.create('foreign', { group: 'staging' });
  await admin('POST', 'clones', { source: 'trial', name: 'loose' });
  await admin('POST', 'clones', { source: 'live', name: 'trial', reset: true });
  for (const step of ['', '/follow', '/verify', '/switch', '/finish'])
    await admin('POST', `deployments/live${step}`);
  expect(await namesIn('staging')).toEqual(['blank', 'trial']);
  expect(await namesIn('production')).toEqual(['live']);
  expect(await namesIn('staging', 'other')).toEqual(['foreign']);
  expect(await namesIn('default')).not.toContain('main');
  expect((await databases.list()).map(({ name }) => name)).not.toContain('foreign');
  for (const call of ['get', 'delete', 'createToken', 'rotateTokens', 'usage'] as const)
    await expect(databases[call]('foreign'), call).rejects.toMatchObject({ status: 404 });
  expect((await databases.get('loose')).group).toBe('');
  await admin('PUT', 'volumes/loose/group', { organization: 'any', group: 'production' });
  expect(await namesIn('production')).toEqual(['live', 'loose']);
});

it('cleans up an organization without the volumes that are in none, until they are put into it', async () => {
  const { databases } = platform(1, ADMINISTRATOR, 'trials');
  const listed = async () => (await databases.list()).map(({ name }) => name);
  await databases.create('trial-1', { seed: { ...seed, name: 'main' } });
  for (const name of ['old-1', 'old-2']) await admin('POST', 'volumes', { name });
  expect(await listed()).toEqual(['trial-1']);
  await expect(databases.delete('old-1')).rejects.toMatchObject({
    status: 400,
    message: expect.stringContaining('tidemark volumes set old-1 --group trials/default'),
  });
  await expect(databases.createToken('old-1')).resolves.toHaveProperty('jwt');

  const set = [MAIN, 'volumes', 'set', 'old-*', '--url', cluster.url(), '--auth-token', ADMINISTRATOR];
  const run = (...flags: string[]) => promisify(execFile)(process.execPath, [...set, ...flags]);
  await expect(run('--group', 'default')).rejects.toThrow('is in no organization');
  await expect(run('--foreign-keys', 'off')).rejects.toThrow(/name/);
  await run('--group', 'trials/default');
  expect(await listed()).toEqual(['old-1', 'old-2', 'trial-1']);
  for (const name of await listed()) await databases.delete(name);
  expect(await listed()).toEqual([]);
  expect(await query(hostOf('main'), ADMINISTRATOR, 'SELECT 1')).toEqual([1]);
});

it("opens a group's present and future volumes with its token, until that is revoked", async () => {
  const { databases, groups } = platform();
  await databases.create('blue-1', { group: 'blue', seed });
  await databases.create('red-1', { group: 'red', seed });
  const [blue, red] = [(await groups.createToken('blue')).jwt, (await groups.createToken('red')).jwt];
  await databases.create('blue-2', { group: 'blue', seed });
  const read = (name: string, token: string) => query(hostOf(name, 1), token, 'SELECT count(*) FROM note');
  for (let i = 0; i < 5; i += 1) expect(await read('blue-2', blue)).toEqual([0]);
  await databases.rotateTokens('blue-2');
  for (let i = 0; i < 5; i += 1) expect(await read('blue-2', blue)).toEqual([0]);
  await expect(read('red-1', blue)).rejects.toMatchObject({ code: 'FORBIDDEN' });
  const get = async (path: string) =>
    (await fetch(cluster.url() + path, { headers: { authorization: `Bearer ${blue}` } })).status;
  const paths = ['/-/volumes/blue-1/database', '/-/volumes/red-1/database', '/blue-1@-1s/dump', '/-/volumes'];
  expect(await Promise.all(paths.map(get))).toEqual([200, 403, 403, 403]);

  const socket = createClient({ url: `ws://${hostOf('blue-1', 1)}`, authToken: blue });
  const transaction = await socket.transaction('write');
  await transaction.execute("INSERT INTO note VALUES (1, 'late')");
  await groups.rotateTokens('blue');
  await expect(transaction.commit()).rejects.toThrow();
  socket.close();
  for (const name of ['blue-1', 'blue-2'])
    await expect(read(name, blue)).rejects.toMatchObject({ code: 'UNAUTHORIZED' });
  expect(await read('blue-1', (await groups.createToken('blue')).jwt)).toEqual([0]);
  expect(await read('red-1', red)).toEqual([0]);
  await expect(groups.rotateTokens('bleu')).rejects.toMatchObject({ status: 404 });
});

it('has the roles and the audit log of the admin API', async () => {
  const p = { branch: { ns: ['own-*'] }, ro: { ns: ['template'] } };
  const token = await new SignJWT({ p, sub: 'ann' }).setProtectedHeader({ alg: 'EdDSA' }).sign(privateKey);
  const { databases, groups } = platform(0, token);
  await databases.create('own-1', { seed });
  for (const call of [
    () => databases.create('other', { seed }),
    () => databases.create('own-2'),
    () => databases.create('own-2', { seed: { ...seed, name: 'main' } }),
    () => databases.create('own-2', { seed, size_limit: '0' }),
    () => databases.get('main'),
    () => databases.usage('main'),
    () => databases.delete('own-1'),
    () => databases.createToken('own-1'),
    () => databases.rotateTokens('own-1'),
    () => groups.createToken('own-1'),
  ])
    await expect(call(), String(call)).rejects.toMatchObject({ status: 403 });
  expect(await send('PATCH', 'databases/own-1/configuration', {}, 0, token)).toMatchObject({ status: 403 });
  expect((await databases.list()).map(({ name }) => name)).toEqual(['own-1', 'template']);
  await expect(platform(0, 'wrong').databases.list()).rejects.toMatchObject({
    status: 401,
    message: expect.stringContaining('token'),
  });
  for (const line of [
    /"ann".*\["own-1","template"\],"act":"POST \S+\/databases","outcome":"ok"/,
    /"ann".*\["own-1"\],"act":"DELETE \S+","outcome":"FORBIDDEN"/,
  ])
    await expect.poll(() => readFileSync(join(folder, 'audit.log'), 'utf8')).toMatch(line);
});

it('refuses bad and unsupported requests by name, and changes nothing', async () => {
  const state = () =>
    Promise.all([send('GET', 'databases'), send('GET', 'databases/template/configuration')]);
  const before = await state();
  const create = (fields: object, word: string) =>
    ['POST databases', { name: 'new', ...fields }, word] as const;
  const patch = (fields: object, word: string) =>
    [
      'PATCH databases/template/configuration',
      { block_writes: true, size_limit: '1gb', ...fields },
      word,
    ] as const;
  const tokens = 'POST databases/template/auth/tokens';
  const cases: (readonly [string, unknown, string])[] = [
    ...['Acme', 'a_b', 'a/b', 'a*', 'x'.repeat(64), '', 7, undefined].map((name) => create({ name }, 'name')),
    ...['big', '-1', '10', '1e9', '5 parsecs', '9999999tb', ' ', true].flatMap((size_limit) => [
      create({ size_limit }, 'size_limit'),
      patch({ size_limit }, 'size_limit'),
    ]),
    create({ seed: { type: 'dump', url: cluster.url() } }, 'seed.type'),
    create({ seed: { ...seed, url: cluster.url() } }, 'seed.url'),
    create({ seed: { ...seed, name: 'template@-1s' } }, 'seed.name'),
    create({ seed: { ...seed, timestamp: 'yesterday' } }, 'seed.timestamp'),
    create({ seed: { ...seed, timestamp: '2027-02-31T10:00:00Z' } }, '2027-02-31'),
    create({ seed: 'template' }, 'seed'),
    ...['is_schema', 'schema', 'use_tursodb', 'remote_encryption'].map((field) =>
      create({ [field]: true }, field),
    ),
    patch({ block_reads: 'true' }, 'block_reads'),
    patch({ blockReads: true }, 'blockReads'),
    patch({ allow_attach: true }, 'allow_attach'),
    patch({ block_reason: 'two\nlines' }, 'block_reason'),
    ['POST databases', '{"name":', 'JSON'],
    ...['soon', '0s', '-1d', '10', '', '9999w'].map(
      (text) => [`${tokens}?expiration=${text}`, {}, 'expiration'] as const,
    ),
    [`${tokens}?authorization=readonly`, {}, 'authorization'],
    [`${tokens}?authorisation=read-only`, {}, 'authorisation'],
    [tokens, { permissions: { read_attach: { databases: ['main'] } } }, 'read_attach'],
    [tokens, { fine_grained_permissions: [] }, 'fine_grained_permissions'],
    [tokens, '{', 'JSON'],
    ['GET databases?schema=template', undefined, 'schema'],
    ['GET databases/template/usage?from=soon', undefined, 'from'],
    ['GET databases/template/instances', undefined, 'instances'],
    ['POST groups/default/auth/rotate', { invalidation_time: '2027-01-01' }, 'invalidation_time'],
    ['GET databases?group=', undefined, 'group'],
    create({ group: 'Staging' }, 'group'),
    create({ group: 'a', group_id: 'b' }, 'group_id'),
    ['DELETE groups/template', undefined, 'groups'],
  ];
  for (const [request, body, word] of cases) {
    const [method, path] = request.split(' ');
    expect
      .soft(await send(method!, path!, body), `${request} ${JSON.stringify(body)}`)
      .toMatchObject({ status: 400, error: expect.stringContaining(word) });
  }
  expect(await state()).toEqual(before);
});

it(`runs ${CUSTOMERS} customers from sign-up to erasure while a compute node is killed`, {
  timeout: 1_800_000,
}, async () => {
  const names = Array.from({ length: CUSTOMERS }, (_, i) => `tenant-${i}`);
  const tokens: string[] = [];
  const forAll = (work: (name: string, i: number) => Promise<void>) =>
    inParallel(8, 0, CUSTOMERS, (i) => work(names[i]!, i));

  await forAll(async (name, i) => {
    const { databases } = platform(i % 2);
    const { hostname } = await databases.create(name, { seed, size_limit: '10mb' });
    const { jwt } = await databases.createToken(name);
    tokens[i] = jwt;
    const hosts = [hostOf(name, 1 - (i % 2)), hostname];
    await Promise.all(
      hosts.map((host, id) => query(host, jwt, `INSERT INTO note VALUES (${id}, '${name}')`)),
    );
  });

  const { databases, groups } = platform(1);
  const { jwt: reader } = await groups.createToken('default', { authorization: 'read-only' });
  await forAll(async (name) => {
    const { usage: before } = await databases.usage(name, RANGE);
    expect(await query(hostOf(name, 1), reader, 'SELECT body FROM note')).toEqual([name, name]);
    const { usage } = await databases.usage(name, RANGE);
    expect(usage).toMatchObject({
      rows_read: before.rows_read + 2,
      rows_written: before.rows_written,
      storage_bytes: 8_192,
    });
  });

  const migrate = async (db: Client) => {
    if ((await db.execute('PRAGMA user_version')).rows[0]![0] === 1) return;
    await db.batch(
      ['ALTER TABLE note ADD done DEFAULT 0', 'UPDATE note SET done = done + 1', 'PRAGMA user_version = 1'],
      'write',
    );
  };
  let killed: Promise<void> | null = null;
  await forAll(async (name, i) => {
    if (i === Math.floor(CUSTOMERS / 3)) killed = cluster.signal('compute-1', 'SIGKILL');
    await using(hostOf(name, i % 2), tokens[i]!, migrate).catch(async (error: unknown) => {
      if (killed === null) throw error;
      await killed;
      await using(hostOf(name, 1), tokens[i]!, migrate);
    });
  });

  const listed = (await databases.list()).map(({ name }) => name);
  expect(listed.filter((name) => name.startsWith('tenant-'))).toEqual(names.toSorted());
  await expect(databases.usage('tenant-0', RANGE)).rejects.toMatchObject({ status: 503 });
  await forAll(async (name) => {
    expect(await query(hostOf(name, 1), reader, "SELECT body || ':' || done FROM note")).toEqual([
      `${name}:1`,
      `${name}:1`,
    ]);
  });

  await send('PATCH', 'databases/tenant-0/configuration', { block_reads: true, block_reason: 'unpaid' }, 1);
  await databases.rotateTokens('tenant-1');
  await databases.delete('tenant-2');
  await databases.create('tenant-2', { seed });
  await cluster.startCompute('compute-1');
  for (const node of [1, 0]) {
    const count = (i: number, token = tokens[i]!) =>
      query(hostOf(names[i]!, node), token, 'SELECT count(*) FROM note');
    await expect(count(0)).rejects.toThrow(/VOLUME_BLOCKED.*unpaid/);
    for (const i of [1, 2]) await expect(count(i)).rejects.toMatchObject({ code: 'UNAUTHORIZED' });
    expect(await count(1, (await databases.createToken('tenant-1')).jwt)).toEqual([2]);
    expect(await count(2, reader)).toEqual([0]);
    expect(await count(3)).toEqual([2]);
  }
});
