/** The accounting and the verdicts of `bench large`. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { chooseByName } from '../../../bench/cases.ts';
import { churnOutcome } from '../../../bench/large/churn.ts';
import { type Cost, CostMeter, type Probe } from '../../../bench/large/cost-meter.ts';
import { type DataSet, expectFile, rehearse, writeSource } from '../../../bench/large/data-set.ts';
import { EMBEDDINGS } from '../../../bench/large/embeddings.ts';
import { outcomeOf } from '../../../bench/large/operations-report.ts';
import { ENCRYPTED_ORDERS, ORDERS } from '../../../bench/large/orders.ts';
import { openPlain } from '../../../bench/large/plain-sqlite.ts';
import { STORAGE_CASES } from '../../../bench/large/storage.ts';
import { NO_USE } from '../../../bench/process-io.ts';
import { blocksBytes, fileSizes } from '../../../bench/timeline/storage-use.ts';

const folder = mkdtempSync(join(tmpdir(), 'tidemark-large-'));
afterAll(() => rmSync(folder, { recursive: true }));

describe('the cost meter', () => {
  /** One storage process, which uses the listed CPU time in each second of waiting, and then 10 ms. */
  function machine(deferredMs: number[]) {
    const state = { pid: 1, nowMs: 0, use: { ...NO_USE, cpuMs: 500, residentBytes: 70 } };
    const pass = (ms: number, cpuMs: number): void => {
      state.nowMs += ms;
      state.use = { ...state.use, cpuMs: state.use.cpuMs + cpuMs };
    };
    const probe: Probe = {
      use: () => state.use,
      nowMs: () => state.nowMs,
      sleep: async (ms) => pass(ms, deferredMs.shift() ?? 10),
    };
    const pids = (role: string): number[] => (role === 'storage' ? [state.pid] : []);
    return { state, pass, meter: new CostMeter({ name: 'it', pids, diskBytes: () => 0 }, () => {}, probe) };
  }

  it('counts deferred work that begins after a pause, but not the idling', async () => {
    const { pass, meter } = machine([10, 10, 410, 10, 210]);
    const cost = await meter.measure(async () => pass(2_000, 1_500));
    expect(cost).toMatchObject({ wallMs: 2_000, deferredMs: 5_000, isComplete: true });
    expect(cost.storage.cpuMs).toBeCloseTo(1_500 + 400 + 200);
  });

  it('counts a new process from its start, and keeps the peak of the old one for one measurement', async () => {
    const { state, meter } = machine([]);
    const restart = async () =>
      Object.assign(state, { pid: 2, use: { ...NO_USE, cpuMs: 80, residentBytes: 30 } });
    expect((await meter.measure(restart, 0)).storage).toMatchObject({ cpuMs: 80, residentBytes: 70 });
    expect((await meter.measure(async () => {}, 0)).storage).toMatchObject({ cpuMs: 0, residentBytes: 30 });
  });

  it('gives up on servers that stay busy, and says that the cost is incomplete', async () => {
    const { meter } = machine(new Array(2_000).fill(900));
    expect(await meter.measure(async () => {})).toMatchObject({ isComplete: false, deferredMs: 120_000 });
  });
});

it('chooses cases by data set, by operation, or singly', () => {
  const names = (...wanted: string[]) => chooseByName(STORAGE_CASES, wanted).map(({ name }) => name);
  for (const { name } of STORAGE_CASES) expect(names(name)).toEqual([name]);
  expect(names('random')).toEqual(['random/import', 'random/rebuild', 'random/vacuum']);
  expect(names('vacuum')).toEqual(['rows/vacuum', 'random/vacuum', 'encrypted/vacuum']);
});

it('judges CPU time, but the copying of a refill and the wall time of a restart', () => {
  const targetsOf = (set: DataSet, beside: string | null) => {
    const operations = set.operations.filter(({ name }) => ['import', 'restart', 'refill'].includes(name));
    const side = (name: string, cpuMs: number, wallMs: number, copyMs: number, heapBytes: number) => {
      const use = { ...NO_USE, cpuMs, heapBytes };
      const cost: Cost = {
        wallMs,
        deferredMs: 0,
        isComplete: true,
        diskBytes: 0,
        compute: use,
        storage: use,
      };
      return { name, costs: { import: cost, restart: cost, refill: { ...cost, copyMs } } };
    };
    const rounds = [[side('ours', 10, 30, 1, 8), side('theirs', 40, 20, 5, 4)]];
    const source = { set, path: '', sizeBytes: 1e6, rows: 1 };
    const { targets } = outcomeOf({ source, operations, plans: new Map(), rounds }, beside);
    return targets.map(({ found, is, wanted }) => `${found} ${is} ${wanted.toFixed(1)}`);
  };
  const memory = ['2 at-most 1.1', '2 at-most 1.1'];
  expect(targetsOf(ORDERS, 'old')).toEqual([
    '4 at-least 3.0',
    '1.5 at-most 1.1',
    '5 at-least 4.0',
    ...memory,
  ]);
  expect(targetsOf(ENCRYPTED_ORDERS, 'old')).toEqual([
    '4 at-least 2.0',
    '1.5 at-most 1.1',
    '5 at-least 2.7',
    ...memory,
  ]);
  // The second side is then PostgreSQL, for which no target is set.
  for (const target of targetsOf(ORDERS, null)) expect(target).toMatch(/^null/);
});

it('allows a rewritten volume the space of the versions in its window, and none at rest', () => {
  const afterRewrites = [900, 900, 450, 800].map((nodeBytes, i) => ({ atMs: 6_000 * (i + 1), nodeBytes }));
  const atRest = { atMs: 60_000, nodeBytes: 130 };
  const { targets } = churnOutcome(200, { liveBytes: 100, afterRewrites, atRest });
  expect(targets.map(({ found }) => found)).toEqual([800 / 300, 1.3]);
});

it('finds files in nested folders, and counts whole blocks without the journal', () => {
  const node = join(folder, 'node');
  mkdirSync(join(node, 'extents', 'volume'), { recursive: true });
  writeFileSync(join(node, 'extents', 'volume', 'file'), Buffer.alloc(5_000, 1));
  const bytes = blocksBytes(node, 'journal');
  writeFileSync(join(node, 'journal'), Buffer.alloc(50_000, 1));
  expect([...fileSizes(join(node, 'extents')).values()]).toEqual([5_000]);
  expect(fileSizes(join(node, 'absent')).size).toBe(0);
  expect(blocksBytes(node, 'journal')).toBe(bytes);
});

const hasPlainSqlite = await openPlain(':memory:').then(
  (db) => db.close() === undefined,
  () => false,
);

it.runIf(hasPlainSqlite).each([ORDERS, EMBEDDINGS])(
  'writes $name at its size, and tells its states apart',
  async (set) => {
    const source = await writeSource(set, join(folder, set.name), 1e6);
    expect(source.sizeBytes / 1e6).toBeCloseTo(1, 0.7);
    const { imported, final } = await rehearse(source, set.operations);
    expect(final.summary).not.toBe(imported.summary);
    await expectFile(source.path, set, imported);
    await expect(expectFile(source.path, set, final)).rejects.toThrow('the digest of all rows');
  },
);
