/** The S3 client against a mock on loopback that behaves as various real stores do. */
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { openObjectStore } from '../../../../../src/adapters/object-store/open.ts';
import type { ObjectStore } from '../../../../../src/env/object-store.ts';

type Respond = (request: IncomingMessage, query: URLSearchParams) => readonly [number, string];

const NAMES = ['1', '2', '3', '4', '5'];
let folder: string;

beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), 'tidemark-aws-'));
  for (const name of ['AWS_REGION', 'AWS_DEFAULT_REGION', 'AWS_PROFILE']) vi.stubEnv(name, undefined);
  vi.stubEnv('AWS_EC2_METADATA_DISABLED', 'true');
  vi.stubEnv('AWS_ACCESS_KEY_ID', 'dummy');
  vi.stubEnv('AWS_SECRET_ACCESS_KEY', 'dummy');
  vi.stubEnv('AWS_CONFIG_FILE', join(folder, 'config'));
  vi.stubEnv('AWS_SHARED_CREDENTIALS_FILE', join(folder, 'credentials'));
});

afterEach(async () => {
  vi.unstubAllEnvs();
  await rm(folder, { recursive: true });
});

async function storeOf(respond: Respond, parameters = ''): Promise<ObjectStore> {
  const server = createServer((request, response) => {
    const [status, body] = respond(request, new URL(request.url ?? '', 'http://mock').searchParams);
    request.resume().on('end', () => response.writeHead(status).end(body));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  const store = await openObjectStore(`s3://bucket?endpoint=http://127.0.0.1:${port}${parameters}`);
  onTestFinished(() => {
    store.close();
    server.close();
  });
  return store;
}

/** Two keys after `cursor`. */
function page(cursor: string | null, hasToken: boolean): readonly [number, string] {
  const rest = NAMES.map((name) => `a/${name}`).filter((key) => key > (cursor ?? ''));
  const contents = rest.slice(0, 2).map((key) => `<Contents><Key>${key}</Key></Contents>`);
  const isTruncated = rest.length > 2;
  const token = isTruncated && hasToken ? `<NextContinuationToken>${rest[1]}</NextContinuationToken>` : '';
  return [
    200,
    `<ListBucketResult><IsTruncated>${isTruncated}</IsTruncated>${token}${contents.join('')}</ListBucketResult>`,
  ];
}

it.each([
  ['continuation-token', true],
  ['marker', false],
])('reads a whole listing from a store that continues by %s', async (parameter, hasToken) => {
  const store = await storeOf((_, query) => page(query.get(parameter), hasToken));
  expect((await store.list('a')).objects).toEqual(NAMES);
});

it.each([true, false])('refuses a listing that never gets past its first page (token: %s)', async (has) => {
  const store = await storeOf(() => page(null, has));
  await expect(store.list('a')).rejects.toThrow(/returned an incomplete listing of a/);
});

it('sends the checksum that buckets with Object Lock require', async () => {
  const seen: unknown[] = [];
  const store = await storeOf(({ headers }) => {
    seen.push(headers['content-md5']);
    return [200, ''];
  });
  await store.put('a', Buffer.from('content'));
  expect(seen).toEqual([createHash('md5').update('content').digest('base64')]);
});

it('treats a missing object as deleted, but not a missing bucket', async () => {
  const store = await storeOf(({ url }) => {
    const code = /bucket\/(\w+)/.exec(url ?? '')?.[1];
    return [404, code === 'bare' ? '' : `<Error><Code>${code}</Code><Message>${code}</Message></Error>`];
  });
  await store.delete('NoSuchKey');
  await store.delete('bare');
  await expect(store.delete('NoSuchBucket')).rejects.toThrow(/NoSuchBucket/);
});

it.each([
  [{}, '', 'eu-central-1'],
  [{ AWS_PROFILE: 'work' }, '', 'ap-south-1'],
  [{ AWS_PROFILE: 'bare' }, '', 'us-east-1'],
  [{ AWS_REGION: 'eu-west-1' }, '', 'eu-west-1'],
  [{ AWS_REGION: 'eu-west-1' }, '&region=auto', 'auto'],
])('with %j and %j signs for %s', async (env, parameters, region) => {
  const keys = 'aws_access_key_id = dummy\naws_secret_access_key = dummy\n';
  await writeFile(join(folder, 'credentials'), `[work]\n${keys}[bare]\n${keys}`);
  await writeFile(
    join(folder, 'config'),
    '[profile bare]\r\n# region = no\r\n[default]\r\nregion = eu-central-1\r\n[profile work]\r\nregion=ap-south-1 ; near\r\n',
  );
  for (const [name, value] of Object.entries(env)) vi.stubEnv(name, value);
  let signature = '';
  const store = await storeOf(({ headers }) => {
    signature = headers.authorization ?? '';
    return [200, ''];
  }, parameters);
  await store.get('a');
  expect(signature).toContain(`/${region}/s3/`);
});
