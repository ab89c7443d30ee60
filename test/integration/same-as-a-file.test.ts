/**
 * Generated calls go through `@libsql/client` to a cluster and to a file. Each gives the file's result, or is refused
 * and changes nothing. The file follows the manual in one respect: state that a call has used ends with that call.
 * schemas-as-in-a-file.test.ts has the drops of parents within longer calls. TIDEMARK_TEST_SEEDS sets the number of sequences.
 */
import { join } from 'node:path';
import { type Client, createClient, type LibsqlError } from '@libsql/client';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { type Call, perform, SCHEMA, SETTINGS, sequenceOf } from '../support/clients/call-sequences.ts';
import { RealCluster } from '../support/processes/real-cluster.ts';

const SEEDS = Number(process.env.TIDEMARK_TEST_SEEDS ?? 24);
const NODES = ['compute-1', 'compute-2'] as const;
const TABLES = ['tag', 'book', 'author', 'copy', 'log', 'old'];
const EMPTY = `PRAGMA foreign_keys = OFF; ${TABLES.map((name) => `DROP TABLE IF EXISTS ${name};`).join('')} PRAGMA foreign_keys = ON;`;
const REFUSAL = /BAD_REQUEST|would change rows of/;

let cluster: RealCluster;
let observer: Client;
const counts = { same: 0, refused: 0 };

beforeAll(async () => {
  cluster = await RealCluster.start({ separate: [], deadlineFactor: 4 });
  await cluster.startCompute(NODES[1]);
  observer = createClient({ url: `${cluster.url(NODES[0])}/main/` });
});

afterAll(() => cluster?.destroy());

async function contentsOf(client: Client): Promise<unknown> {
  const { rows } = await client.execute('SELECT type, name, sql FROM main.sqlite_schema ORDER BY name');
  const tables = rows.filter(({ type }) => type === 'table');
  const statements = tables.map(({ name }) => `SELECT * FROM main.${name} ORDER BY id`);
  return [rows.map((row) => Array.from(row)), await perform(client, { method: 'batch', statements })];
}

const outcomeOf = (client: Client, call: Call): Promise<unknown> =>
  perform(client, call).catch(({ code, message }: LibsqlError) =>
    REFUSAL.test(`${code} ${message}`) ? 'refused' : code.split('_', 2).join('_'),
  );

/** Ends the state that a call has left on the file's connection, and returns its names. */
async function endState(file: Client): Promise<string[]> {
  const left: string[] = [];
  for (const name of SETTINGS) {
    const sql = name === 'case_sensitive_like' ? "SELECT 'a' NOT LIKE 'A'" : `PRAGMA ${name}`;
    const byDefault = Number(name === 'foreign_keys');
    if ((await file.execute(sql)).rows[0]?.[0] !== byDefault) left.push(name);
    await file.execute(`PRAGMA ${name} = ${byDefault}`);
  }
  const { rows } = await file.execute(
    "SELECT type, name, lower(name) IN (SELECT name FROM main.sqlite_schema) AS hides FROM sqlite_temp_schema ORDER BY type != 'trigger'",
  );
  for (const { type, name, hides } of rows) {
    left.push(type === 'trigger' || hides === 1 ? 'harmful' : String(name));
    await file.execute(`DROP ${type} temp.${name}`);
  }
  return left;
}

it.each(Array.from({ length: SEEDS }, (_, seed) => seed))(
  'gives the results of a file: seed %i',
  async (seed) => {
    const scheme = seed % 2 === 0 ? 'http' : 'ws';
    const ours = createClient({
      url: `${cluster.url(NODES[(seed >> 1) % 2]).replace('http', scheme)}/main/`,
    });
    const file = createClient({ url: `file:${join(cluster.directory, `${seed}.sqlite`)}` });
    onTestFinished(() => {
      for (const client of [ours, file]) client.close();
    });
    await observer.executeMultiple(EMPTY + SCHEMA);
    await file.executeMultiple(`PRAGMA synchronous = OFF; ${SCHEMA}`);
    const history: string[] = [];
    for (const call of await sequenceOf(seed)) {
      const { method, statements } = call;
      const drops = statements.some((sql) => /^DROP TABLE (?:author|book)/.test(sql));
      if (drops && method !== 'migrate' && method !== 'execute') continue;
      const outcome = await outcomeOf(ours, call);
      history.push(`${method}: ${statements.join('; ')} -> ${JSON.stringify(outcome)}`);
      const story = history.join('\n');
      counts[outcome === 'refused' ? 'refused' : 'same'] += 1;
      if (outcome !== 'refused') {
        expect(outcome, story).toEqual(await outcomeOf(file, call));
        const left = await endState(file);
        if (typeof outcome !== 'string')
          for (const state of ['harmful', 'foreign_keys']) expect(left, story).not.toContain(state);
        if (typeof outcome !== 'string' && statements.every((sql) => /^(?:PRAGMA|BEGIN|COMMIT)/.test(sql)))
          expect(left, story).toEqual([]);
      }
      expect(await contentsOf(observer), story).toEqual(await contentsOf(file));
    }
  },
);

it('refuses only a minority of the calls', () => {
  expect(counts.refused).toBeGreaterThan(0);
  expect(counts.same).toBeGreaterThan(counts.refused);
});
