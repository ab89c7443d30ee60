/** The accounting of the suite `bulk`. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { CostMeter, type Probe } from '../../../../bench/bulk/cost-meter.ts';
import { blocksBytes } from '../../../../bench/bulk/disk-space.ts';
import { SCAN, writeSource } from '../../../../bench/bulk/source-file.ts';
import { openPlain, valueIn } from '../../../../bench/plain-sqlite.ts';
import { NO_USE } from '../../../../bench/process-io.ts';

const folder = mkdtempSync(join(tmpdir(), 'tidemark-bulk-'));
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
    return { state, pass, meter: new CostMeter({ pids, diskBytes: () => 0 }, () => {}, probe) };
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

it('finds files in nested folders, and counts whole blocks without the journal', () => {
  const node = join(folder, 'node');
  mkdirSync(join(node, 'extents', 'volume'), { recursive: true });
  writeFileSync(join(node, 'extents', 'volume', 'file'), Buffer.alloc(5_000, 1));
  const bytes = blocksBytes(node, 'journal');
  writeFileSync(join(node, 'journal'), Buffer.alloc(50_000, 1));
  expect(bytes).toBeGreaterThan(5_000);
  expect(blocksBytes(join(node, 'absent'), 'journal')).toBe(0);
  expect(blocksBytes(node, 'journal')).toBe(bytes);
});

it('writes a source file of the given size, without the update whose result it records', () => {
  const { path, sizeBytes, scanned, sample, before, after } = writeSource(join(folder, 'source.sqlite'), 1e6);
  expect(sizeBytes / 1e6).toBeCloseTo(1, 1);
  expect(after).not.toBe(before);
  const db = openPlain(path);
  expect([valueIn(db, sample), valueIn(db, SCAN)]).toEqual([before, scanned]);
  db.close();
});
