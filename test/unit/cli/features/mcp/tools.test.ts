/** Calls the tools through the protocol. An engine in memory stands in for the cluster. */
import { createInterface } from 'node:readline';
import { PassThrough } from 'node:stream';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import type { Sandbox } from '../../../../../cli/features/mcp/sandbox.ts';
import { serveMcp } from '../../../../../cli/features/mcp/server.ts';
import { SQL_TOOLS } from '../../../../../cli/features/mcp/sql-tools.ts';
import { VOLUME_TOOLS } from '../../../../../cli/features/mcp/volume-tools.ts';
import type { CliContext } from '../../../../../cli/terminal/context.ts';
import type { DumpSource } from '../../../../../compute-node/sql-client/sql-client.ts';
import { patternOf } from '../../../../../compute-node/features/insights/pattern.ts';
import { CoreHarness } from '../../../../support/engine/core-harness.ts';

const [stdin, stdout] = [new PassThrough(), new PassThrough()];
const responses = createInterface(stdout)[Symbol.asyncIterator]();
let served: Promise<void>;
let lastId = 0;

async function request(method: string, params: object) {
  lastId += 1;
  stdin.write(`${JSON.stringify({ jsonrpc: '2.0', id: lastId, method, params })}\n`);
  return JSON.parse((await responses.next()).value!).result;
}

async function call(name: string, input: object): Promise<string> {
  return (await request('tools/call', { name, arguments: input })).content[0].text;
}

beforeAll(async () => {
  const h = await CoreHarness.create();
  h.ok(
    h.connect(),
    'CREATE TABLE pages_content (id INTEGER PRIMARY KEY, slug TEXT, body TEXT, views)',
    'CREATE INDEX by_slug ON pages_content (slug)',
    "CREATE VIRTUAL TABLE pages USING fts5(body, content='pages_content', columnsize=0)",
    'CREATE TABLE pages_docsize (bytes)',
    'CREATE VIRTUAL TABLE places USING rtree(id, west, east)',
  );
  const reader = h.connect(true, 'read');
  const client: DumpSource = {
    async run(statements, onEvent) {
      const run = h.startSteps(reader, ...statements.map(({ sql, args = [] }) => [sql, ...args] as const));
      h.finish(run);
      for (const event of h.output(run).events) await onEvent(event);
    },
  };
  const read: Sandbox['read'] = (_volume, _at, _signal, work) => work(client as never);
  const context = { stdin, stdout, stderr: process.stderr } as unknown as CliContext;
  served = serveMcp({ read } as Sandbox, { maxRows: 100, maxBytes: 65_536, timeoutMs: 60_000 }, context);
  const clientInfo = { name: 'test', version: '1' };
  await request('initialize', { protocolVersion: '2025-06-18', capabilities: {}, clientInfo });
});

afterAll(() => {
  stdin.end();
  return served;
});

it('describe_schema leaves out only the tables that a virtual table owns', async () => {
  const names = async (input: object) =>
    JSON.parse(await call('describe_schema', input)).rows.map((row: string[]) => row[1]);
  expect(await names({})).toEqual(['pages', 'pages_content', 'pages_docsize', 'places', 'by_slug']);
  expect(await names({ table: 'pages_idx' })).toEqual(['pages_idx']);
});

describe('explain', () => {
  it.each([
    '?',
    '?7',
    ':a',
    '@a',
    '$a',
    '$a::b(c)',
    ':a || :a || @a || :A',
    '?3 || ? || :a || ?1',
    "'?, …' -- :a",
  ])('plans a comparison with %s', async (value) => {
    const sql = `SELECT * FROM pages_content WHERE slug = ${value}`;
    expect(await call('explain', { sql })).toContain('by_slug');
  });

  it.each([
    "SELECT substr(body, 1, 2) FROM pages_content WHERE slug IN ('a', 'b', 'c') LIMIT 5, 10",
    "INSERT INTO pages_content VALUES (1, 'a', 'b', 0), (2, 'c', 'd', 0)",
    "INSERT INTO pages_content (id, slug, body) VALUES (1, 'a', 'b') RETURNING substr(body, 1, 2)",
  ])('accepts the pattern of %s', async (statement) => {
    const sql = patternOf(statement, new Set());
    expect(sql).toContain('…');
    expect(JSON.parse(await call('explain', { sql }))).toMatchObject({ rows: expect.any(Array) });
  });

  it.each(['SELECT * FROM pages_content …', 'SELECT * FROM pages_content WHE…', 'SELECT replace(?, …)'])(
    'asks for the rest of %s',
    async (sql) => expect(await call('explain', { sql })).toContain('Replace each'),
  );

  it('lets SQLite refuse a number that is too high', async () => {
    expect(await call('explain', { sql: 'SELECT ?99999999999' })).toContain('variable number must be');
  });
});

it('query invents no value for a parameter', async () => {
  expect(await call('query', { sql: 'SELECT ?' })).toContain('Write the values into the SQL');
});

describe.each([null, ''])('the argument %j', (empty) => {
  it.each(Object.entries({ ...SQL_TOOLS, ...VOLUME_TOOLS }))(
    'is absent for %s only if it is optional',
    async (name, tool) => {
      const run = vi.spyOn(tool, 'run').mockResolvedValue({});
      onTestFinished(() => run.mockRestore());
      const required = Object.fromEntries((tool.required ?? []).map((key) => [key, 'x']));
      const all = Object.fromEntries(Object.keys(tool.parameters).map((key) => [key, empty]));
      await call(name, { ...all, ...required });
      for (const key of [...Object.keys(required), 'misspelled'])
        await call(name, { ...required, [key]: empty });
      expect(run.mock.calls.map(([input]) => input)).toStrictEqual([required]);
    },
  );
});

it('names the argument that a misspelled one stands for', async () => {
  expect(await call('execute', { sql: 'DELETE FROM pages', volum: 'clone' })).toContain(
    'Did you mean "volume"?',
  );
});
