import { generateKeyPairSync } from 'node:crypto';
import { once } from 'node:events';
import { appendFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { JWTPayload } from 'jose';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { claimsOf, grantsOf } from '../../../../../compute-node/server/access/claims.ts';
import { KeySource } from '../../../../../compute-node/server/access/key-source.ts';
import { parseTokenKeys } from '../../../../../compute-node/server/access/token-keys.ts';
import { Tokens } from '../../../../../compute-node/server/access/tokens.ts';
import { silentLogger } from '../../../../../src/adapters/logger.ts';
import { type Grant, ROLES } from '../../../../../src/access/roles.ts';
import { ed25519, inSeconds, pemOf, sign, TokenMaker } from '../../../../support/clients/token-maker.ts';
import { TokenIssuer } from '../../../../../compute-node/server/access/token-issuer.ts';
import { readSigningKey } from '../../../../../compute-node/server/access/signing-key.ts';

let maker: TokenMaker;

beforeAll(async () => {
  maker = await TokenMaker.start();
});

afterAll(() => maker.close());

const refusal = async (token: string): Promise<string> => {
  try {
    await maker.tokens.check(token);
  } catch (error) {
    expect(error).toMatchObject({ code: 'UNAUTHORIZED', nextStep: expect.any(String) });
    return (error as Error).message;
  }
  return 'taken';
};

describe('a signed token', () => {
  it('grants the rights in its claims, as libSQL’s server interprets them', () => {
    const all = (role: string) => [{ volumes: '*', role }];
    expect(grantsOf({})).toEqual(all('schema'));
    expect(grantsOf({ a: 'ro' })).toEqual(all('read'));
    expect(grantsOf({ id: 'app', a: 'rw' })).toEqual([{ volumes: 'app', role: 'schema' }]);
    // If p is present, the other claims are ignored.
    expect(grantsOf({ id: 'app', a: 'ro', p: { rw: { ns: ['foo'] }, roa: { ns: ['bar'] } } })).toEqual([
      { volumes: 'bar', role: 'read' },
      { volumes: 'foo', role: 'schema' },
    ]);
    expect(grantsOf({ p: {} })).toEqual([]);
    expect(grantsOf({ p: { ro: {}, unknown: { ns: ['app'] } } })).toEqual([]);
    // No volume can have this name.
    expect(grantsOf({ id: 'No Volume' })).toEqual([]);
    for (const claims of [
      { a: 'all' },
      { a: 'constructor' },
      { id: 7 },
      { p: 'rw' },
      { p: { rw: { ns: 'a' } } },
    ])
      expect(grantsOf(claims), JSON.stringify(claims)).toBeNull();
  });

  it('gives the roles that it was made for', () => {
    const grants = ROLES.map((role): Grant => ({ volumes: `${role}-*`, role }));
    expect(grantsOf(claimsOf(grants))).toEqual(grants);
  });

  it('is accepted until it expires, if a known key signed it', async () => {
    const grants: Grant[] = [{ volumes: 'app-*', role: 'read' }];
    const exp = inSeconds(60);
    const token = await maker.token(grants, { exp, sub: 'ann' });
    const client = await maker.tokens.check(token);
    expect(client).toMatchObject({ name: 'ann', grants });
    expect(client.expiresAtMs).toBeGreaterThanOrEqual(exp * 1_000);
    // A token that was checked once is cached.
    expect(maker.tokens.check(token)).toBe(client);
    expect(await refusal(await maker.token(grants, { exp: inSeconds(-60) }))).toMatch(
      /^the token expired at 20/,
    );
    expect(await refusal(await maker.token(grants, { nbf: inSeconds(60) }))).toMatch(/not valid before 20/);
    expect(await refusal(await sign(ed25519(), claimsOf(grants)))).toBe(
      'the token was not signed by any of the configured keys',
    );
    expect(await refusal('secret')).toBe('the token is invalid');
    const [head, , signature] = token.split('.');
    const forged = Buffer.from(JSON.stringify({ a: 'rw' })).toString('base64url');
    expect(await refusal(`${head}.${forged}.${signature}`)).toBe(
      'the token was not signed by any of the configured keys',
    );
    const unsigned = Buffer.from('{"alg":"none"}').toString('base64url');
    expect(await refusal(`${unsigned}.${forged}.`)).toBe(
      'the token was not signed by any of the configured keys',
    );
    expect(await refusal(await sign(maker.keys, { a: 'everything' }))).toMatch(/claim is malformed/);
  });

  it('is refused once it has expired, though it was accepted before', async () => {
    vi.useFakeTimers({ toFake: ['Date'] });
    onTestFinished(() => void vi.useRealTimers());
    // Clocks may differ by 5 s.
    const token = await maker.token([], { exp: inSeconds(-4) });
    await maker.tokens.check(token);
    vi.setSystemTime(Date.now() + 1_000);
    expect(await refusal(token)).toMatch(/expired at/);
  });

  it.each([-1, 1])(
    "is issued and expires by the cluster's time, %d days from the machine's",
    async (days) => {
      let nowMs = Date.now() + days * 86_400_000;
      const path = `${maker.path}.private`;
      await writeFile(path, maker.keys.privateKey.export({ type: 'pkcs8', format: 'pem' }), { mode: 0o600 });
      const key = await readSigningKey(path, '--token-signing-key');
      const tokens = await Tokens.open(null, {}, key.publicKey, () => nowMs);
      const issuer = new TokenIssuer(key, {}, () => nowMs);
      const { token } = await issuer.issue({ expiresAtMs: null }, {}, { expiresInMs: 60_000 });
      await tokens.check(token);
      nowMs += 70_000;
      expect(() => tokens.check(token)).toThrow('expired at');
    },
  );

  it('can only be continued by a token with the same subject and rights', async () => {
    const subjectOf = async (payload: JWTPayload, role: Grant['role'] = 'read') =>
      (await maker.tokens.check(await maker.token([{ volumes: 'main', role }], payload))).subject;
    const ann = await subjectOf({ sub: 'ann', exp: inSeconds(10) });
    expect(await subjectOf({ sub: 'ann', exp: inSeconds(20) })).toBe(ann);
    const others = [
      subjectOf({ sub: 'bob' }),
      subjectOf({ sub: 'ann' }, 'write'),
      subjectOf({}),
      subjectOf({ jti: '2' }),
    ];
    expect(new Set([ann, ...(await Promise.all(others))]).size).toBe(5);
  });
});

describe('keys', () => {
  it('may be of three kinds, and several in one file', async () => {
    const ec = generateKeyPairSync('ec', { namedCurve: 'P-256' });
    const rsa = generateKeyPairSync('rsa', { modulusLength: 2_048 });
    const pairs = [ed25519(), ec, rsa];
    const keys = parseTokenKeys(pairs.map(pemOf).join('\n'));
    expect(keys.map(({ algorithms }) => algorithms[0])).toEqual(['EdDSA', 'ES256', 'RS256']);
    const tokens = await Tokens.open({
      keys,
      version: 1,
      hasNewer: async () => false,
      onChange: () => undefined,
    } as unknown as KeySource);
    for (const [i, alg] of ['EdDSA', 'ES256', 'RS256'].entries()) {
      const token = await sign(pairs[i]!, { id: 'main' }, { alg, kid: 'whatever' });
      expect((await tokens.check(token)).grants, alg).toEqual([{ volumes: 'main', role: 'schema' }]);
    }
  });

  it('may be in the formats that libSQL’s server accepts', () => {
    const { x } = ed25519().publicKey.export({ format: 'jwk' });
    expect(parseTokenKeys(`${x}\n`)).toHaveLength(1);
  });

  it('are refused with the reason', () => {
    const pair = ed25519();
    const privatePem = String(pair.privateKey.export({ type: 'pkcs8', format: 'pem' }));
    const privateSet = JSON.stringify({ keys: [pair.privateKey.export({ format: 'jwk' })] });
    for (const text of [privatePem, privateSet]) expect(() => parseTokenKeys(text)).toThrow(/private key/);
    const small = generateKeyPairSync('rsa', { modulusLength: 1_024 });
    expect(() => parseTokenKeys(pemOf(small))).toThrow(/2048 bits/);
    for (const text of ['', 'what?', '{"keys": []}', '{"keys"', '{}', '-----BEGIN PUBLIC KEY-----'])
      expect(() => parseTokenKeys(text), text).toThrow();
  });

  it('are exchanged without a restart, and a bad file leaves the old ones in force', async () => {
    const own = await TokenMaker.start();
    const [old, next] = [own.keys, ed25519()];
    const isTaken = async (keys = next) =>
      Promise.resolve(own.tokens.check(await sign(keys, {}))).then(
        () => true,
        () => false,
      );
    expect([await isTaken(old), await isTaken()]).toEqual([true, false]);
    await writeFile(own.path, `${pemOf(old)}${pemOf(next)}`);
    expect([await isTaken(old), await isTaken()]).toEqual([true, true]);
    await writeFile(own.path, 'no key at all');
    expect([await isTaken(old), await isTaken()]).toEqual([true, true]);
    // A token with an unknown signature makes the server check the file again.
    expect(await isTaken(ed25519())).toBe(false);
    expect(own.logged).toContain(
      'warn the token verification keys cannot be read; the previous keys remain in use',
    );
    await writeFile(own.path, pemOf(next));
    await expect.poll(() => isTaken(old)).toBe(false);
    expect(await isTaken()).toBe(true);
    await own.close();
  });

  it('count at once, also if they are added during a look at the file', async () => {
    const own = await TokenMaker.start();
    const source = await KeySource.open(own.path, silentLogger);
    onTestFinished(() => source.close());
    onTestFinished(() => own.close());
    const { version } = source;
    const earlier = source.hasNewer(version);
    await Promise.resolve();
    // Another thread looks at the file meanwhile, but this one learns the result only afterwards.
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 50);
    appendFileSync(own.path, pemOf(ed25519()));
    expect(await source.hasNewer(version)).toBe(true);
    await earlier;
    expect(source.keys).toHaveLength(2);
    // The keys are newer too for a token whose check began before they were loaded.
    expect([await source.hasNewer(version), await source.hasNewer(source.version)]).toEqual([true, false]);
  });

  it('can be fetched from a URL, and a token without rights then has none', async () => {
    const keys = ed25519();
    const set = {
      keys: [
        { ...keys.publicKey.export({ format: 'jwk' }), kid: 'one' },
        { kty: 'oct', k: 'x' },
      ],
    };
    let isDown = true;
    const server = createServer((_request, response) =>
      response.writeHead(isDown ? 500 : 200).end(JSON.stringify(set)),
    ).listen(0, '127.0.0.1');
    await once(server, 'listening');
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/jwks.json`;
    // An unresponsive identity provider does not keep a compute node from starting.
    (await KeySource.open(url, silentLogger)).close();
    isDown = false;
    const source = await KeySource.open(url, silentLogger);
    const tokens = await Tokens.open(source, { authAudience: 'db' });
    const grantsBy = async (payload: JWTPayload, kid = 'one') =>
      (await tokens.check(await sign(keys, { ...payload, aud: 'db' }, { kid }))).grants;
    expect(await grantsBy({ sub: 'any user of that provider' })).toEqual([]);
    expect(await grantsBy({ id: 'main', a: 'ro' })).toEqual([{ volumes: 'main', role: 'read' }]);
    await expect(grantsBy({ id: 'main' }, 'two')).rejects.toThrow('not signed by any of the configured keys');
    source.close();
    server.close();
  });
});

describe('a token for another application', () => {
  const expected = { authAudience: 'tidemark', authIssuer: 'https://login.example/' };
  const good = { aud: 'tidemark', iss: 'https://login.example/', a: 'ro' };

  it('is refused by its audience or issuer', async () => {
    const source = await KeySource.open(maker.path, silentLogger);
    const tokens = await Tokens.open(source, expected);
    const check = async (payload: JWTPayload) => tokens.check(await sign(maker.keys, payload));
    for (const aud of ['tidemark', ['shop', 'tidemark']])
      expect((await check({ ...good, aud })).grants).toEqual([{ volumes: '*', role: 'read' }]);
    for (const aud of ['shop', 'Tidemark', 'tidemark-2', ['shop'], []])
      await expect(check({ ...good, aud })).rejects.toThrow('--auth-audience');
    await expect(check({ iss: good.iss, a: 'ro' })).rejects.toThrow('--auth-audience');
    await expect(check({ ...good, iss: 'https://login.example' })).rejects.toThrow('--auth-issuer');
    await expect(check({ aud: good.aud, a: 'ro' })).rejects.toThrow('--auth-issuer');
    expect((await check({ aud: good.aud, iss: good.iss })).grants).toEqual([]);
    source.close();
  });

  it('grants only what it states, also if the key is in PEM', async () => {
    const grantsBy = async (payload: JWTPayload) =>
      (await maker.tokens.check(await sign(maker.keys, payload))).grants;
    for (const claim of ['aud', 'azp', 'client_id']) expect(await grantsBy({ [claim]: 'shop' })).toEqual([]);
    expect(await grantsBy({ aud: 'shop', id: 'app' })).toEqual([{ volumes: 'app', role: 'schema' }]);
    expect(await grantsBy({ sub: 'ann' })).toEqual([{ volumes: '*', role: 'schema' }]);
  });

  it('is refused if a key set has no audience, and warned of without an issuer', async () => {
    const path = `${maker.path}.json`;
    await writeFile(path, JSON.stringify({ keys: [maker.keys.publicKey.export({ format: 'jwk' })] }));
    const source = await KeySource.open(path, silentLogger);
    const warningsWith = async (claims: object) => (await Tokens.open(source, claims)).warnings.join();
    const token = await sign(maker.keys, { a: 'rw' });
    await expect((await Tokens.open(source)).check(token)).rejects.toThrow('no --auth-audience');
    expect(await warningsWith({})).toContain('refused until you set --auth-audience');
    expect(await warningsWith({ authAudience: 'tidemark' })).toContain('Set --auth-issuer');
    expect(await warningsWith(expected)).toBe('');
    expect(maker.tokens.warnings).toEqual([]);
    source.close();
  });
});

it('refuses a token with rights by table', async () => {
  const perm = [{ t: ['notice'], a: ['data_read'] }];
  expect(await refusal(await sign(maker.keys, { a: 'rw', id: 'main', perm }))).toContain('"perm"');
});

it.each(['{"keys": []}', '{"keys": [{"kty": "oct", "k": "x"}]}', '', '# none left\n'])(
  'drops all keys when their file becomes %j',
  async (text) => {
    const own = await TokenMaker.start();
    const token = await own.token([]);
    const client = await own.tokens.check(token);
    const removed = new Promise((resolve) => own.tokens.watchKey(client, resolve));
    await writeFile(own.path, text);
    expect(await removed).toMatchObject({ code: 'UNAUTHORIZED' });
    await expect(own.tokens.check(token)).rejects.toThrow('not signed by any of the configured keys');
    expect(() => own.tokens.watchKey(client, () => undefined)).toThrow('was removed');
    await own.close();
  },
);
