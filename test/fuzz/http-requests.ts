/**
 * Generates HTTP requests for every route of a compute node, from well-formed to broken in several ways at
 * once.
 */
import { gzipSync } from 'node:zlib';
import type { RouteEntry } from '../../src/access/needs.ts';
import { ALL_ROUTES } from '../support/clients/routes.ts';
import { describeBody, executeBody, positionBody } from '../support/clients/replica-requests.ts';
import type { SeededRandom } from '../support/seeded-random.ts';

/** The values that a client may put into its requests. */
export interface Vocabulary {
  readonly authorization: string | null;
  readonly volumes: readonly string[];
  readonly statements: readonly string[];
  readonly baton: string | null;
}

export interface FuzzedRequest {
  readonly head: string;
  readonly body: Buffer;
  /** The roles that the route requires, or null if the method or the path was changed. */
  readonly need: RouteEntry | null;
  /** False if the server may wait for more bytes. */
  readonly isFramed: boolean;
}

/** The SQL routes are chosen more often, because they have the most code behind them. */
const SQL_ROUTES = ALL_ROUTES.filter(([route, need]) => route.includes('/VOLUME/') && 'volume' in need);
/** The role check and the route both read the volume from the query or the body. */
const NAMING_ROUTES = ALL_ROUTES.filter(([, need]) => 'query' in need || 'body' in need);
/** Fields without which a route would refuse nearly every request. */
const REQUIRED_FIELDS: Readonly<Record<string, Readonly<Record<string, readonly unknown[]>>>> = {
  'POST /-/restore-rows': { select: ['SELECT * FROM items'] },
  'POST /-/undo': { lsn: [0, 1, 7, 2 ** 53 - 1] },
  'POST /-/diff': { format: ['json', 'changeset'] },
  'POST /-/volumes/NAME/backtrack': { to: ['-1s', 'lsn:0', 'lsn:1', 'kept'] },
  'POST /-/volumes/NAME/snapshots': { name: ['kept', 'nowhere'] },
  'PUT /-/volumes/NAME/window': { windowMs: [0, 3_600_000, 2 ** 53 - 1] },
  'POST /-/volumes/NAME/members': {
    pg: [0, 7, 2 ** 53 - 1],
    revert: [true, false],
    members: [[], ['az1-a'], Array(6).fill('az1-a'), ['a', 'b', 'c', 'd', 'e', 'f']],
  },
};
const METHODS = 'GET HEAD POST PUT DELETE OPTIONS PATCH TRACE CONNECT PRI get'.split(' ');
const VERSIONS = ['HTTP/1.0', 'HTTP/1.0', 'HTTP/1.0', 'HTTP/2.0', 'HTTP/0.9', 'HTTP/1.2', ''];
const SUFFIXES =
  '@-1s @lsn:1 @lsn:0 @lsn:9007199254740991 @lsn:99999999999999999 @-999999999d @ @kept @9999-12-31'.split(
    ' ',
  );
const PLACES = ['~read', '~far', '~far', '~far', '~none', '~'];
const ODD_TEXTS = '* . .. %2e%2e %2F %00 %zz %ff%fe \\ - __proto__ constructor NAME 0 -1 1e99 true'.split(
  ' ',
);
const ODD_VALUES: readonly unknown[] = [
  null,
  true,
  0,
  -1,
  1.5,
  2 ** 32,
  2 ** 53 - 1,
  1e300,
  '',
  '\0',
  '\ud800',
  'x'.repeat(3_000),
  [],
  {},
  [[]],
  { toString: 1 },
];
const PARAMETERS =
  'volume own at before limit from to force file ago-from preserve_row_ids tidemark-min-lsn'.split(' ');
const FIELDS =
  'name source from to into base volume at select table format policy dryRun windowMs pgPages pg members registers revert node by retire newest foreignKeys rowsPerTable'.split(
    ' ',
  );
const VOLUME_FIELDS: ReadonlySet<string> = new Set(FIELDS.slice(0, 7));
const HEADERS: Readonly<Record<string, readonly string[]>> = {
  authorization: ['Bearer', 'Bearer x.y.z', 'Basic eDp5', 'Bearer e30.e30.'],
  host: ['', '[', 'localhost:99999'],
  origin: ['null', 'http://localhost:3000', '://'],
  accept: ['text/html'],
  'accept-encoding': ['br', 'gzip;q=0'],
  'content-encoding': ['gzip', 'deflate', 'br', 'constructor'],
  expect: ['100-continue', 'more'],
  te: ['chunked', 'trailers'],
  trailer: ['tidemark-lsn'],
  upgrade: ['h2c', 'websocket'],
  'sec-websocket-protocol': ['hrana3-protobuf', 'hrana2,hrana2', ',', 'x y'],
  'sec-websocket-version': ['8', 'x'],
  'x-authorization': ['', 'Bearer x.y.z'],
  'x-session-token': ['', 'another'],
  'tidemark-consistency': ['session', 'snapshot', 'any'],
  'tidemark-min-lsn': ['0', '1', '-1', '1e3', '99999999999999999'],
  'tidemark-max-staleness-ms': ['0', '-5', '99999999999999999'],
  'tidemark-compute-id': ['%', 'other'],
  'tidemark-peer': ['', 'AAAA'],
  'tidemark-client': ['%', Buffer.from('{"grants":[{"volumes":"*","role":"admin"}]}').toString('base64url')],
  'tidemark-client-address': ['127.0.0.2'],
};

export function fuzzedRequest(random: SeededRandom, words: Vocabulary): FuzzedRequest {
  const [route, need] = random.pick(
    random.pick([SQL_ROUTES, SQL_ROUTES, NAMING_ROUTES, ALL_ROUTES, ALL_ROUTES]),
  );
  const [kind = '', pattern = ''] = route.split(' ');
  const isSocket = kind === 'WebSocket' || random.chance(0.02);
  const isChanged = random.chance(0.2);
  const usualMethod = kind === 'WebSocket' ? 'GET' : kind;
  const method = isChanged && random.chance(0.4) ? random.pick(METHODS) : usualMethod;
  const place = random.chance(0.4) ? random.pick(PLACES) : '';
  const path = pattern
    .replace('/VOLUME', () => (random.chance(0.25) ? '' : `/${volumeOf(random, words, place)}`))
    .replaceAll('NAME', () => volumeOf(random, words));
  const isNative = /pipeline|cursor/.test(route) && random.chance(0.3);
  const query = isNative ? nativeQueryOf(random) : queryOf(random, words, need);
  const target = (isChanged ? changedPath(random, path, words) : path) + query;
  const headers = headersOf(random, words, isSocket);
  if (isNative) headers.push('x-libsql-client-version: libsql-remote-0.9.30');
  if (isReplicaRoute(route)) headers.push('content-type: application/grpc-web');
  const content = usualMethod === 'GET' ? Buffer.alloc(0) : bodyOf(random, words, route, need);
  const { body, isFramed } = framed(random, content, headers);
  const version = random.chance(0.3) ? random.pick(VERSIONS) : 'HTTP/1.1';
  return {
    head: `${[`${method} ${target} ${version}`, ...headers].join('\r\n')}\r\n\r\n`,
    body,
    need: isChanged || /[.\\]|%2e/.test(path) ? null : need,
    isFramed,
  };
}

function volumeOf(random: SeededRandom, { volumes }: Vocabulary, place = ''): string {
  if (random.chance(0.08)) return random.pick(ODD_TEXTS);
  return random.pick(volumes) + place + (random.chance(0.15) ? random.pick(SUFFIXES) : '');
}

function changedPath(random: SeededRandom, path: string, words: Vocabulary): string {
  const segments = path.split('/');
  const inserted = random.pick(['', random.pick(ODD_TEXTS), `${volumeOf(random, words)}/..`]);
  segments.splice(1 + random.below(segments.length), random.below(2), inserted);
  const origin = random.pick(['', '', '/', 'http://localhost', 'http://[', '*']);
  return origin + segments.join('/') + random.pick(['', '', '/', '#x', '?', ';x']);
}

function queryOf(random: SeededRandom, words: Vocabulary, need: RouteEntry): string {
  const parts: string[] = [];
  if ('query' in need)
    for (let n = random.pick([0, 1, 2, 2, 3]); n > 0; n--) parts.push(`volume=${volumeOf(random, words)}`);
  while (random.chance(0.3)) {
    const value = random.pick([
      volumeOf(random, words),
      random.pick(ODD_TEXTS),
      random.pick(SUFFIXES).slice(1),
    ]);
    parts.splice(random.below(parts.length + 1), 0, `${random.pick(PARAMETERS)}=${value}`);
  }
  return parts.length === 0 ? '' : `?${parts.join('&')}`;
}

/** The state that the native client repeats from a `base_url`. */
function nativeQueryOf(random: SeededRandom): string {
  const values = ['', 'on', 'off', 'http://localhost', '%22%0d%0a', random.pick(ODD_TEXTS)];
  const names = ['origin', 'foreign-keys', 'baton'].filter(() => random.chance(0.6));
  return `?${names.map((name) => `tidemark-${name}=${random.pick(values)}`).join('&')}`;
}

function headersOf(random: SeededRandom, words: Vocabulary, isSocket: boolean): string[] {
  const headers = ['host: localhost', `connection: ${isSocket ? 'upgrade, close' : 'close'}`];
  if (words.authorization !== null) headers.push(`authorization: ${words.authorization}`);
  if (isSocket) {
    headers.push('upgrade: websocket', 'sec-websocket-version: 13', `sec-websocket-key: ${'A'.repeat(22)}==`);
  }
  while (random.chance(0.2)) headers.push(`x-namespace: ${volumeOf(random, words)}`);
  while (random.chance(0.35)) {
    const [name, values] = random.pick(Object.entries(HEADERS));
    for (let n = random.chance(0.3) ? 2 : 1; n > 0; n--)
      headers.splice(random.below(headers.length + 1), 0, `${name}: ${random.pick(values)}`);
  }
  return headers;
}

function bodyOf(random: SeededRandom, words: Vocabulary, route: string, need: RouteEntry): Buffer {
  if (isReplicaRoute(route) && random.chance(0.9)) return replicaBodyOf(random, words, route);
  const stmt = { sql: random.pick(words.statements) };
  const named = 'body' in need ? Object.keys({ ...need.body, ...need.optional }) : [];
  const fields: [string, unknown][] = route.includes('/VOLUME/')
    ? Object.entries({
        baton: words.baton,
        statements: [stmt.sql],
        stmt,
        batch: { steps: [{ stmt }] },
        requests: [{ type: 'execute', stmt }, { type: 'close' }],
      })
    : [...named, ...FIELDS.filter(() => random.chance(0.04))].map((field) => [
        field,
        VOLUME_FIELDS.has(field) ? volumeOf(random, words) : random.pick(ODD_VALUES),
      ]);
  for (const [field, values] of Object.entries(REQUIRED_FIELDS[route] ?? {}))
    fields.unshift([field, random.pick(values)]);
  // JSON may repeat a key.
  while (fields.length > 0 && random.chance(0.2))
    fields.push([random.pick(fields)[0], random.pick([volumeOf(random, words), random.pick(ODD_VALUES)])]);
  const text = `{${fields.map(([name, value]) => `"${name}":${JSON.stringify(value)}`).join(',')}}`;
  return Buffer.from(random.chance(0.05) ? text.slice(0, random.below(text.length)) : text);
}

function isReplicaRoute(route: string): boolean {
  return /\/(?:proxy|wal_log)\./.test(route);
}

/** Few client ids are shared by all tokens, so that requests meet each other's connections. */
function replicaBodyOf(random: SeededRandom, words: Vocabulary, route: string): Buffer {
  const clientId = random.pick(['one', 'two', 'three', 'four', '', 'x'.repeat(3_000)]);
  const [sql, next] = [random.pick(words.statements), random.pick([0, 0, 1, 2, 5, 1e6, 2 ** 53 - 1])];
  const script = random.pick([
    [sql],
    [sql],
    ['BEGIN', sql, 'COMMIT'],
    ['PRAGMA foreign_keys = OFF'],
    ['ROLLBACK'],
    [],
  ]);
  const args = random.pick([[], [], [null, 1n, 1.5, 'text', Uint8Array.of(255)]]);
  const body = route.endsWith('Execute')
    ? executeBody(clientId, script, args)
    : route.endsWith('Describe')
      ? describeBody(clientId, sql)
      : positionBody(next);
  while (random.chance(0.25)) body[random.below(body.length)] = random.below(256);
  return body;
}

/** Adds the headers that describe the body. */
function framed(
  random: SeededRandom,
  content: Buffer,
  headers: string[],
): { body: Buffer; isFramed: boolean } {
  const isCompressed = content.length > 0 && random.chance(0.05);
  if (isCompressed) headers.push('content-encoding: gzip');
  const body = isCompressed ? gzipSync(content) : content;
  if (random.chance(0.06)) {
    const wrong = ['content-length: 99999999999', 'content-length: -1', `content-length: ${body.length + 1}`];
    do headers.push(random.pick([...wrong, 'content-length: 1', 'transfer-encoding: chunked']));
    while (random.chance(0.3));
    return { body, isFramed: false };
  }
  if (body.length > 0 && random.chance(0.15)) {
    headers.push('transfer-encoding: chunked');
    const parts = [
      Buffer.from(`${body.length.toString(16)}\r\n`),
      body,
      Buffer.from('\r\n0\r\nx: y\r\n\r\n'),
    ];
    return { body: Buffer.concat(parts), isFramed: true };
  }
  headers.push(`content-length: ${body.length}`);
  return { body, isFramed: true };
}
