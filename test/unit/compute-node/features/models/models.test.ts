/** Declarations of models, and the requests to their endpoints. */
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { inspect } from 'node:util';
import { afterAll, beforeEach, describe, expect, it } from 'vitest';
import { MODEL_SETTINGS } from '../../../../../cli/features/models/model-settings.ts';
import { resolveSettings } from '../../../../../cli/process/settings.ts';
import type { ModelProvider, ModelResponse } from '../../../../../compute-node/features/models/calls.ts';
import { openModels } from '../../../../../compute-node/features/models/models.ts';
import type { Logger } from '../../../../../src/adapters/logger.ts';
import { embeddingOf, ModelEndpoint, respond } from '../../../../support/features/models/model-endpoint.ts';
import { until } from '../../../../support/until.ts';

const KEY = 'sk-Zq7/vX9+w2Lk4Hj8Tt';
const endpoint = await ModelEndpoint.start();
const folder = await mkdtemp(join(tmpdir(), 'tidemark-models-'));
const logged: string[] = [];
const logger: Logger = { log: (...entry) => logged.push(JSON.stringify(entry)), with: () => logger };
const base = { url: endpoint.url, model: 'remote', key: KEY };
const EMBEDS = { dimensions: 3 };

beforeEach(() => {
  endpoint.reset();
  logged.length = 0;
});
afterAll(() => Promise.all([endpoint.close(), rm(folder, { recursive: true })]));

async function declare(fields: object = {}): Promise<ModelProvider> {
  return (await openModels({ m: { ...base, ...fields } }, logger)) as ModelProvider;
}

function call(
  models: ModelProvider,
  texts = ['a'],
  { waitedMs = 0, signal = new AbortController().signal } = {},
) {
  return models.call({ inputs: texts.map((text) => ({ model: 'm', text })), waitedMs }, signal);
}

function messageOf(response: ModelResponse): string {
  return response.kind === 'failed' ? response.error.message : 'no failure';
}

describe('declarations', () => {
  it.each<[string | object, string]>([
    [`{"m": {"key": ${KEY}}}`, 'not valid JSON'],
    [[base], 'must be an object'],
    [{ 'a b': base }, 'a name must have'],
    [{ m: KEY }, "the declaration of 'm' must be an object"],
    [{ m: { ...base, url: `https://me:${encodeURIComponent(KEY)}@example.com` } }, "url of 'm' must be"],
    [{ m: { ...base, url: 'file:///models' } }, "url of 'm' must be"],
    [{ m: { url: base.url, key: KEY } }, "model of 'm' is required"],
    [{ m: { ...base, apiKey: KEY } }, "apiKey of 'm' is not a known field"],
    [{ m: { ...base, key: `${KEY}\n` } }, "key of 'm' must be printable"],
    [{ m: { ...base, keyFile: 'k' } }, 'both key and keyFile'],
    [{ m: { ...base, key: undefined, keyFile: KEY } }, "cannot read the keyFile of 'm' (ENOENT)"],
    [{ m: { ...base, dimensions: KEY } }, "dimensions of 'm' must be a whole number"],
    [{ m: { ...base, role: KEY } }, "role of 'm' must be one of"],
    [{ m: { ...base, volumes: [KEY] } }, "volumes of 'm' must list"],
    [{ m: { ...base, parameters: { stream: true } } }, "parameters of 'm' must be"],
  ])('refuses mistake %# without quoting a value', async (source, message) => {
    const error = await openModels(source, logger).catch((thrown: unknown) => thrown);
    expect(error).toMatchObject({ code: 'BAD_REQUEST', message: expect.stringContaining(message) });
    expect(inspect(error)).not.toContain('Zq7');
  });

  it('come from a file, beside which a key file can be rotated', async () => {
    const path = join(folder, 'models.json');
    await writeFile(path, JSON.stringify({ m: { ...base, key: undefined, keyFile: 'm.key' } }));
    await writeFile(join(folder, 'm.key'), 'first\n');
    const models = (await openModels(path, logger)) as ModelProvider;
    await call(models);
    await writeFile(join(folder, 'm.key'), 'second');
    await call(models);
    expect(endpoint.requests.map(({ headers }) => headers.authorization)).toEqual([
      'Bearer first',
      'Bearer second',
    ]);
    await rm(join(folder, 'm.key'));
    expect(messageOf(await call(models))).toContain('key file that is unreadable');
  });

  it('come from the configuration file, whose syntax errors do not quote it', async () => {
    const config = join(folder, 'config.json');
    await writeFile(config, JSON.stringify({ models: { m: base } }));
    const { models } = resolveSettings(MODEL_SETTINGS, { config }, {});
    expect((await openModels(models, logger))?.accessFor('main', 'write')).toMatchObject([{ name: 'm' }]);
    await writeFile(config, `{"models": {"m": {"key": ${KEY}}}}`);
    expect(() => resolveSettings(MODEL_SETTINGS, { config }, {})).toThrow(
      /^(?!.*Zq7)cannot read the configuration/s,
    );
  });

  it('limit a model to volumes and a minimum role', async () => {
    const models = await declare({ volumes: ['app-*'] });
    expect(models.accessFor('app-1@lsn:5', 'write')[0]?.denial).toBeNull();
    expect(models.accessFor('main', 'admin')[0]?.denial).toContain("not allowed on the volume 'main'");
    expect(models.accessFor('app-1', 'read')[0]?.denial).toContain("requires the role 'write'");
  });
});

describe('requests', () => {
  it('ask for embeddings in groups, and match the results by index', async () => {
    const texts = ['a', 'bb', 'ccc'];
    const response = await call(await declare({ ...EMBEDS, batchSize: 2, concurrency: 1 }), texts);
    const results = texts.map((text) => new Uint8Array(new Float32Array(embeddingOf(text)).buffer));
    expect(response).toEqual({ kind: 'results', results });
    expect(endpoint.requests.map(({ path, body }) => [path, body])).toEqual([
      ['/v1/embeddings', { model: 'remote', input: ['a', 'bb'], encoding_format: 'float' }],
      ['/v1/embeddings', { model: 'remote', input: ['ccc'], encoding_format: 'float' }],
    ]);
  });

  it('ask for a completion with the declared parameters, under /v1 by default', async () => {
    const models = await declare({ url: new URL(endpoint.url).origin, parameters: { temperature: 0 } });
    expect(await call(models, ['hi'])).toEqual({ kind: 'results', results: ['HI'] });
    expect(endpoint.requests).toMatchObject([
      {
        path: '/v1/chat/completions',
        headers: { authorization: `Bearer ${KEY}`, 'content-type': 'application/json' },
        body: { model: 'remote', temperature: 0, messages: [{ role: 'user', content: 'hi' }] },
      },
    ]);
  });

  it('do not follow a redirect', async () => {
    endpoint.intercept = (response) => response.writeHead(307, { location: `${endpoint.url}/other` }).end();
    expect(messageOf(await call(await declare()))).toContain('redirect (HTTP 307)');
    expect(endpoint.requests).toHaveLength(1);
  });

  const choice = (reason: string | null, content: string | null) => ({
    choices: [{ finish_reason: reason, message: { content } }],
  });
  it.each(['stop', 'STOP', 'eos', 'eos_token', 'stop_sequence', 'end_turn', '', null])(
    'accept a completion that ends with %j',
    async (reason) => {
      endpoint.intercept = (response) => respond(response, 200, choice(reason, 'whole'));
      expect(await call(await declare())).toEqual({ kind: 'results', results: ['whole'] });
    },
  );

  it.each(['model_length', 'abort', 'insufficient_system_resource', 'tool_calls', 'MAX_TOKENS', KEY])(
    'refuse a completion with the unknown ending %j',
    async (reason) => {
      endpoint.intercept = (response) => respond(response, 200, choice(reason, 'cut'));
      const quote = reason === KEY ? '' : `: its finish_reason is '${reason}'`;
      expect(messageOf(await call(await declare()))).toBe(
        `the model 'm' did not finish the completion${quote}`,
      );
    },
  );

  it.each<[object, unknown, string]>([
    [EMBEDS, { data: [{ index: 0, embedding: [1, 2] }] }, 'returned 2 dimensions, but is declared with 3'],
    [EMBEDS, { data: [{ index: 1, embedding: [1, 2, 3] }] }, 'exactly one embedding'],
    [EMBEDS, { data: [{ index: 0, embedding: [1, 2, 1e39] }] }, 'outside the range'],
    [EMBEDS, { data: [{ index: 0, embedding: [1, 2, null] }] }, 'not a list of embeddings'],
    [EMBEDS, { padding: 'x'.repeat(100_000) }, 'a response of more than'],
    [{}, { choices: [] }, 'not a chat completion'],
    [{}, choice('length', 'half a sen'), 'token limit'],
    [{}, choice('content_filter', ''), 'content filter'],
    [{}, choice('stop', null), 'no text'],
  ])('fail on unusable response %#', async (fields, body, message) => {
    endpoint.intercept = (response) => respond(response, 200, body);
    expect(messageOf(await call(await declare(fields)))).toContain(message);
  });

  it("give the endpoint's message to the client, but not to the log", async () => {
    endpoint.intercept = (response) => respond(response, 400, { error: { message: 'too long: my diary' } });
    expect(messageOf(await call(await declare()))).toBe(
      "the model 'm' responded with HTTP 400: too long: my diary",
    );
    expect(logged).toEqual([JSON.stringify(['warn', "the model 'm' responded with HTTP 400"])]);
  });

  it.each<[number, string]>([
    [401, `Incorrect API key provided: sk-Z***${KEY.slice(-4)}`],
    [500, `bad header: Bearer ${KEY}`],
    [400, `bad key ${KEY.slice(0, 9)}…`],
    [400, encodeURIComponent(KEY)],
    [400, Buffer.from(KEY).toString('base64')],
    [400, `${'x'.repeat(297)}${KEY}`],
  ])('omit message %#, which echoes the key', async (status, message) => {
    endpoint.intercept = (response) => respond(response, status, { error: { message } });
    expect(messageOf(await call(await declare()))).toMatch(/HTTP \d+\)?$/);
  });

  it('omit a message that echoes the address or its query', async () => {
    const url = `${endpoint.url}?key=in-the-query`;
    for (const message of ['no route for ?key=in-the-query', `${new URL(url).host} is closed`]) {
      endpoint.intercept = (response) => respond(response, 404, { message });
      expect(messageOf(await call(await declare({ url })))).toMatch(/HTTP 404$/);
    }
  });

  it('report a closed connection without the address', async () => {
    endpoint.intercept = (response) => response.destroy();
    expect(messageOf(await call(await declare()))).toMatch(/^the model 'm' is unreachable[^\d]*$/);
  });

  it('end at the deadline, which includes earlier waits and a stalled body', async () => {
    endpoint.intercept = (response) => response.writeHead(200).write('{');
    const response = await call(await declare({ timeoutMs: 3_600_000 }), ['a'], { waitedMs: 3_599_900 });
    expect(messageOf(response)).toContain('did not respond within');
    await until(() => endpoint.open === 0);
  });

  it('share a limit, and give up their places when they are cancelled', async () => {
    const models = await declare({ concurrency: 2 });
    const resume = endpoint.pause();
    const controller = new AbortController();
    const running = call(models, ['a', 'b', 'c'], { signal: controller.signal });
    const queued = call(models, ['d'], { signal: controller.signal });
    const kept = call(models, ['e', 'f']);
    await until(() => endpoint.requests.length === 2);
    controller.abort();
    expect((await Promise.all([running, queued])).map(messageOf)).toEqual(['interrupted', 'interrupted']);
    resume();
    expect(await kept).toEqual({ kind: 'results', results: ['E', 'F'] });
    expect(endpoint.inputs.sort()).toEqual(['a', 'b', 'e', 'f']);
  });

  it('are refused when too many statements wait', async () => {
    const models = await declare({ concurrency: 1 });
    endpoint.pause();
    const controllers = Array.from({ length: 256 }, () => new AbortController());
    const waiting = controllers.map(({ signal }) => call(models, ['a'], { signal }));
    expect(await call(models)).toMatchObject({ error: { code: 'OVERLOADED' } });
    for (const controller of controllers) controller.abort();
    await Promise.all(waiting);
  });
});
