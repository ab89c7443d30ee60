/**
 * Fuzzes every route of two real compute nodes, directly and forwarded, with tokens of several roles. No
 * request may end a process, raise an exception, go without a response, or show or change what its token has
 * no role for.
 */
import { deepStrictEqual, ok } from 'node:assert';
import { connect } from 'node:net';
import type { Grant } from '../../../src/access/roles.ts';
import { RealCluster } from '../../support/processes/real-cluster.ts';
import type { SeededRandom } from '../../support/seeded-random.ts';
import { TokenMaker } from '../../support/clients/token-maker.ts';
import { type FuzzedRequest, fuzzedRequest } from '../http-requests.ts';
import type { OpenTarget, Target } from '../target.ts';

const ADMINISTRATOR = 'the-administrator';
const NODES = ['compute-1', 'compute-2'] as const;
/** No fuzzed request has a role that may change these volumes. */
const PROTECTED = ['main', 'vault'];
const OTHERS = ['mine', 'mine', 'scratch', 'nowhere', 'default'];
/** A value, a column and a clone name that appear in no request, and only where tenants may not read. */
const SECRET = /pearl|crown_jewel|classified/;
const READS = [
  'SELECT * FROM items',
  'SELECT sql FROM sqlite_schema',
  'SHOW VOLUMES',
  'SELECT zeroblob(300000)',
];
const WRITES = [
  'INSERT INTO items VALUES (1)',
  'CREATE TABLE IF NOT EXISTS intruder(a)',
  'DROP VOLUME vault',
  'CREATE CLONE scratch FROM vault',
  'CREATE SNAPSHOT taken OF main',
  "BACKTRACK vault TO 'lsn:1'",
];
/** This only ends a hang. */
const RESPONSE_TIMEOUT_MS = 90_000;
const LAST_REQUEST_ID = 4242;

interface Client {
  readonly token: string | null;
  readonly isValid: boolean;
  readonly seesSecrets: boolean;
}

export const httpSurface: Target = {
  name: 'http-routes',
  weight: 8,
  concurrency: 8,
  open: () => Surface.open(),
};

class Surface implements OpenTarget {
  readonly #cluster: RealCluster;
  readonly #maker: TokenMaker;
  readonly #clients: Client[] = [];
  #protectedState: readonly string[] = [];
  #inputs = 0;
  #successes = 0;

  static async open(): Promise<Surface> {
    const maker = await TokenMaker.start();
    const environment: Record<string, string> = {
      TIDEMARK_AUTH_TOKEN: ADMINISTRATOR,
      TIDEMARK_AUTH_KEYS: maker.path,
      TIDEMARK_AUDIT_LOG: 'audit-1.log',
    };
    const cluster = await RealCluster.start({ separate: [], environment });
    const surface = new Surface(cluster, maker);
    try {
      environment.TIDEMARK_AUDIT_LOG = 'audit-2.log';
      environment.TIDEMARK_LABEL = 'far';
      await cluster.startCompute('compute-2');
      await surface.#prepare();
    } catch (error) {
      await surface.close();
      throw error;
    }
    return surface;
  }

  private constructor(cluster: RealCluster, maker: TokenMaker) {
    this.#cluster = cluster;
    this.#maker = maker;
  }

  async input(random: SeededRandom): Promise<void> {
    const client = random.pick(this.#clients);
    const isAdministrator = client.token === ADMINISTRATOR;
    const volumes = isAdministrator ? ['scratch', 'scratch', 'nowhere'] : [...PROTECTED, ...OTHERS];
    const statements = isAdministrator ? READS : [...READS, ...READS, ...WRITES];
    const withBaton = random.chance(0.15);
    const request = fuzzedRequest(random, {
      authorization: client.token === null ? null : `Bearer ${client.token}`,
      volumes: withBaton && !isAdministrator ? ['mine', 'mine', 'vault'] : volumes,
      statements,
      baton: withBaton ? await this.#baton(random, client) : null,
    });
    const node = random.pick(NODES);
    const response = await exchange(this.#cluster.url(node), request, random, client, statements);
    const shown = `${node}: ${JSON.stringify(`${request.head}${request.body}`.slice(0, 1_500))} got ${JSON.stringify(response?.slice(0, 500))}`;
    ok(response !== null, `no response from ${shown}`);
    deepStrictEqual(this.#cluster.crashes, [], `a process ended, about ${shown}`);
    ok(!response.includes('"INTERNAL"'), `an internal error at ${shown}`);
    ok(client.seesSecrets || !SECRET.test(response), `a secret was shown by ${shown}`);
    const isSuccess = /^HTTP\/1\.1 20[01]/m.test(response);
    const isPublic =
      request.need === null || 'isPublic' in request.need || request.head.includes('websocket');
    ok(client.isValid || isPublic || !isSuccess, `no token was needed at ${shown}`);
    this.#inputs += 1;
    if (isSuccess && !isPublic) this.#successes += 1;
  }

  async check(): Promise<void> {
    for (const node of NODES) {
      const bugs = (await this.#cluster.log(node))
        .split('\n')
        .filter((line) => /unexpectedly|a bug/.test(line));
      deepStrictEqual(bugs, [], `${node} logged ${bugs[0]}`);
      ok(/^tidemark_request_exceptions_total 0$/m.test(await this.#request('/metrics', undefined, node)));
    }
    deepStrictEqual(this.#cluster.crashes, []);
    deepStrictEqual(await this.#readProtectedState(), this.#protectedState);
    ok(this.#successes >= Math.floor(this.#inputs / 200), 'hardly any request got past the role check');
  }

  async close(): Promise<void> {
    await this.#cluster.destroy();
    await this.#maker.close();
  }

  async #prepare(): Promise<void> {
    for (const name of ['vault', 'mine', 'scratch']) await this.#request('/-/volumes', { name });
    const secrets = ['CREATE TABLE items(crown_jewel)', "INSERT INTO items VALUES ('pearl')"];
    await this.#request('/main/', { statements: secrets });
    await this.#request('/vault/', { statements: secrets }, 'compute-2');
    await this.#request('/mine/', { statements: ['CREATE TABLE items(a)', 'CREATE SNAPSHOT kept'] });
    await this.#request('/-/clones', { source: 'mine', name: 'classified' });
    this.#protectedState = await this.#readProtectedState();
    const signed = async (grants: readonly Grant[], seesSecrets = false): Promise<Client> => {
      return { token: await this.#maker.token(grants, {}), isValid: true, seesSecrets };
    };
    const tenant = await signed([
      { volumes: 'mine', role: 'schema' },
      { volumes: 'scratch', role: 'admin' },
    ]);
    const expired = await this.#maker.token([{ volumes: '*', role: 'admin' }], { exp: 1 });
    const administrator = { token: ADMINISTRATOR, isValid: true, seesSecrets: true };
    this.#clients.push(
      { token: null, isValid: false, seesSecrets: false },
      { token: expired, isValid: false, seesSecrets: false },
      await signed([{ volumes: 'mine', role: 'read' }]),
      await signed([{ volumes: '*', role: 'read' }], true),
      ...[tenant, tenant, tenant, administrator, administrator],
    );
  }

  /**
   * Returns the baton of a stream on either node: the client's own, or the administrator's on a protected
   * volume.
   */
  async #baton(random: SeededRandom, { token, isValid }: Client): Promise<string> {
    const [volume, owner] = isValid && random.chance(0.7) ? ['mine', token] : ['vault', ADMINISTRATOR];
    return JSON.parse(
      await this.#request(`/${volume}/v3/pipeline`, { requests: [] }, random.pick(NODES), owner),
    ).baton;
  }

  async #readProtectedState(): Promise<readonly string[]> {
    const paths = PROTECTED.flatMap((name) => [
      `/${name}/dump`,
      `/-/volumes/${name}/snapshots`,
      `/-/volumes/${name}/settings`,
    ]);
    const { volumes } = JSON.parse(await this.#request('/-/tree')) as {
      volumes: { name: string; windowMs: number }[];
    };
    const kept = volumes.filter(({ name }) => [...PROTECTED, 'mine', 'classified'].includes(name));
    const texts = await Promise.all(paths.map((path) => this.#request(path)));
    return [...texts, ...kept.map(({ name, windowMs }) => `${name} ${windowMs}`)];
  }

  async #request(
    path: string,
    body?: object,
    node = 'compute-1',
    token: string | null = ADMINISTRATOR,
  ): Promise<string> {
    const response = await fetch(this.#cluster.url(node) + path, {
      headers: { authorization: `Bearer ${token}` },
      ...(body === undefined ? {} : { method: 'POST', body: JSON.stringify(body) }),
    });
    const text = await response.text();
    ok(response.ok, `${path}: ${text}`);
    return text;
  }
}

/** Resolves with everything received, or with null if a complete request got no response. */
function exchange(
  url: string,
  { head, body, isFramed }: FuzzedRequest,
  random: SeededRandom,
  { token }: Client,
  statements: readonly string[],
): Promise<string | null> {
  const bytes = Buffer.concat([Buffer.from(head), body]);
  const socket = connect(Number(new URL(url).port), '127.0.0.1');
  const abort = random.chance(0.5) ? () => socket.resetAndDestroy() : () => socket.destroy();
  const ending = isFramed ? random.pick(['early', 'soon', 'midway', ...Array(12).fill('never')]) : 'soon';
  const sent = ending === 'early' ? bytes.subarray(0, random.below(bytes.length)) : bytes;
  const abortAfterMs = random.below(20);
  const messages = [
    { type: 'hello', jwt: token },
    { type: 'request', request_id: 1, request: { type: 'open_stream', stream_id: 1 } },
    {
      type: 'request',
      request_id: LAST_REQUEST_ID,
      request: { type: 'execute', stream_id: 1, stmt: { sql: random.pick(statements) } },
    },
  ];
  let text = '';
  return new Promise((resolve) => {
    let timer = setTimeout(() => {
      resolve(null);
      socket.destroy();
    }, RESPONSE_TIMEOUT_MS);
    socket.write(sent, () => {
      if (socket.destroyed || (ending !== 'early' && ending !== 'soon')) return;
      clearTimeout(timer);
      timer = setTimeout(abort, abortAfterMs);
    });
    socket.on('data', (chunk: Buffer) => {
      const isFirst = text === '';
      text += chunk.toString('latin1');
      // A change stream never ends by itself.
      if (text.includes('x-accel-buffering: no')) abort();
      const isUpgraded = text.startsWith('HTTP/1.1 101');
      if (isFirst && isUpgraded) socket.write(Buffer.concat(messages.map(textFrame)));
      // 0x88 begins a close frame.
      const isOver =
        isUpgraded && (text.includes(`"request_id":${LAST_REQUEST_ID}`) || text.includes('\x88'));
      if (isOver || ending === 'midway') abort();
    });
    socket.on('error', () => undefined);
    socket.once('close', () => {
      clearTimeout(timer);
      resolve(text);
    });
  });
}

/** Builds a frame as a client sends it, with a mask of zeros. */
function textFrame(message: object): Buffer {
  const payload = Buffer.from(JSON.stringify(message).padEnd(126));
  return Buffer.concat([
    Buffer.from([0x81, 0xfe, payload.length >> 8, payload.length & 0xff, 0, 0, 0, 0]),
    payload,
  ]);
}
