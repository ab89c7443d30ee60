/**
 * A compute node and a storage node with default settings, each under a real memory limit. Every load ends in a result
 * or a clear error. TIDEMARK_TEST_MEMORY_MIB sets other limits, as in `384,160`, and TIDEMARK_TEST_MEMORY_LOAD
 * multiplies the data.
 */
import { join } from 'node:path';
import { createClient, type InStatement } from '@libsql/client';
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest';
import { MIB } from '../../src/base/limits.ts';
import { MemoryCap } from '../support/processes/memory-cap.ts';
import { RealCluster } from '../support/processes/real-cluster.ts';

const [COMPUTE_MIB = 512, STORAGE_MIB = 512] =
  process.env.TIDEMARK_TEST_MEMORY_MIB?.split(',').map(Number) ?? [];
const LOAD = Number(process.env.TIDEMARK_TEST_MEMORY_LOAD ?? 1);
const REFUSAL = /^(SQLITE_NOMEM|SQLITE_TOOBIG|RESPONSE_TOO_LARGE|TOO_LARGE|OVERLOADED): /;

const caps = new Map<string, MemoryCap>();
let cluster: RealCluster;

beforeAll(async () => {
  for (const [name, mib] of Object.entries({ 'compute-1': COMPUTE_MIB, 'az1-a': STORAGE_MIB })) {
    const cap = MemoryCap.create(name, mib * MIB);
    if (cap !== null) caps.set(name, cap);
  }
  const isCapped = caps.size === 2;
  if (!isCapped)
    console.warn(
      'Skipped the real memory limit, because no cgroup can be made here. The nodes get --memory-bytes instead.',
    );
  cluster = await RealCluster.start({
    separate: ['az1-a'],
    deadlineFactor: 4,
    commitTimeoutMs: 120_000,
    // In CI the tests' folder is in memory, where files would count against the limits.
    parent: join(import.meta.dirname, '../../build'),
    environment: {
      TIDEMARK_AUTO_UPGRADE: 'yes',
      TIDEMARK_TEMP_DIR: 'scratch',
      ...(isCapped ? {} : { TIDEMARK_MEMORY_BYTES: `${COMPUTE_MIB}MiB` }),
    },
    placeOf: (name) => ({ command: caps.get(name)?.command ?? [] }),
  });
});

afterEach(async () => {
  expect([...caps].filter(([, { kills }]) => kills > 0).map(([name]) => name)).toEqual([]);
  expect(cluster.crashes).toEqual([]);
  expect(await outcomeOf('SELECT 42')).toBe('42');
});

afterAll(async () => {
  await cluster?.destroy();
  for (const cap of caps.values()) cap.remove();
});

/** Returns the first value of the result, or the error with its code. */
async function outcomeOf(sql: string, { volume = 'main', args = [] as string[] } = {}): Promise<string> {
  const stmt = { sql, args: args.map((value) => ({ type: 'text', value })) };
  const response = await fetch(`${cluster.url()}/${volume}/v1/execute`, {
    method: 'POST',
    body: JSON.stringify({ stmt }),
  });
  const { result, code, message } = (await response.json()) as {
    result?: { rows: { value: string }[][] };
    code?: string;
    message?: string;
  };
  return result === undefined ? `${code}: ${message}` : (result.rows[0]?.[0]?.value ?? 'done');
}

async function overWebSocket(statement: InStatement): Promise<string> {
  const client = createClient({ url: cluster.url().replace('http', 'ws') });
  try {
    return String((await client.execute(statement)).rows[0]?.[0]);
  } catch (error) {
    return (error as Error).message.replace(/.*(?=this compute node has reached)/, 'OVERLOADED: ');
  } finally {
    client.close();
  }
}

const times = <T>(count: number, make: (index: number) => T): T[] =>
  Array.from({ length: count }, (_, i) => make(i));
const numbers = (count: number) =>
  `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ${count})`;
const unexpected = (outcomes: string[], result: string) =>
  outcomes.filter((outcome) => outcome !== result && !REFUSAL.test(outcome));

it('sorts and commits more than its budgets hold', async () => {
  const rows = 4_000 * LOAD;
  const values = `${numbers(rows)} SELECT i * 7919 % 100003 AS key, zeroblob(20000) AS value FROM n`;
  const sorted = `SELECT count(value) FROM (${values} ORDER BY 1 LIMIT -1 OFFSET 1)`;
  expect(await outcomeOf(sorted)).toBe(String(rows - 1));
  const filled = `${numbers(rows / 2)} SELECT i, hex(zeroblob(10000)) || randomblob(100) AS value FROM n`;
  expect(await outcomeOf(`CREATE TABLE large AS ${filled}`)).toBe('done');
  expect(await outcomeOf('SELECT sum(length(CAST(value AS BLOB))) FROM large')).toBe(
    String((rows / 2) * 20_100),
  );
});

it('serves more volumes than it has memory for threads', async () => {
  const names = times(22 * LOAD, (i) => `tenant-${i}`);
  for (const name of names) {
    const created = await fetch(`${cluster.url()}/-/volumes`, {
      method: 'POST',
      body: JSON.stringify({ name }),
    });
    expect(created.status).toBe(201);
    expect(await outcomeOf('CREATE TABLE t AS SELECT 7', { volume: name })).toBe('done');
  }
  const outcomes = await Promise.all(names.map((volume) => outcomeOf('SELECT * FROM t', { volume })));
  expect(unexpected(outcomes, '7')).toEqual([]);
  expect(outcomes).toContain('7');
});

it('refuses a statement whose values do not fit, and one whose result does not', async () => {
  const lengths = times(12, (i) => `length(max(CAST(zeroblob(50000000 + i + ${i}) || '' AS BLOB)))`);
  expect(await outcomeOf(`${numbers(1)} SELECT ${lengths.join(' + ')} FROM n`)).toMatch(/^SQLITE_NOMEM: /);
  expect(await outcomeOf('SELECT zeroblob(60000000), zeroblob(60000000)')).toMatch(REFUSAL);
  // JSON takes six characters for each of these.
  expect(await outcomeOf(`SELECT '€' || printf('%.*c', 9000000, char(1))`)).toMatch(REFUSAL);
});

it('answers or refuses many large requests and results at once', async () => {
  const text = 'x'.repeat(4_000_000);
  const size = String(text.length);
  const overHttp = times(24 * LOAD, () => outcomeOf('SELECT length(?)', { args: [text] }));
  expect(unexpected(await Promise.all(overHttp), size)).toEqual([]);
  const overSockets = times(12 * LOAD, () => overWebSocket({ sql: 'SELECT length(?)', args: [text] }));
  expect(unexpected(await Promise.all(overSockets), size)).toEqual([]);
  const results = times(12 * LOAD, () => outcomeOf(`SELECT ${size}, zeroblob(${size})`));
  expect(unexpected(await Promise.all(results), size)).toEqual([]);
  // The budgets have been returned.
  await expect
    .poll(() => outcomeOf('SELECT length(?)', { args: [text.slice(0, 1_000_000)] }))
    .toBe('1000000');
});
