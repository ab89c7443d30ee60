import { describe, expect, it } from 'vitest';
import type { FreeSpace } from '../../../../src/adapters/free-space.ts';
import { GIB, MIB } from '../../../../src/base/limits.ts';
import { Gauges } from '../../../../storage-node/driver/gauges.ts';
import { nodeTimers } from '../../../../src/adapters/timers.ts';

const made = (readSpace: () => Promise<FreeSpace>) =>
  new Gauges({
    directory: '/data',
    readSpace,
    usedBytes: async () => 0,
    journal: { writes: { count: 0, micros: 0 } },
    processNodes: 2,
    timers: nodeTimers,
  });

async function gauges(disk: FreeSpace): Promise<Gauges> {
  const read = made(async () => disk);
  await read.refresh();
  return read;
}

describe('free disk space', () => {
  it('is low below 256 MiB and exhausted well below that, in proportion on a small disk', async () => {
    const at = async (freeBytes: number, totalBytes: number) =>
      (await gauges({ freeBytes, totalBytes })).freeSpace;
    expect(await at(300 * MIB, 100 * GIB)).toBe('enough');
    expect(await at(150 * MIB, 100 * GIB)).toBe('short');
    expect(await at(100 * MIB, 100 * GIB)).toBe('gone');
    expect(await at(120 * MIB, 200 * MIB)).toBe('enough');
    expect(await at(80 * MIB, 200 * MIB)).toBe('short');
    expect(await at(40 * MIB, 200 * MIB)).toBe('gone');
  });

  it('is reported as needed above the low mark, so that work in progress still fits', async () => {
    const needed = async (totalBytes: number) =>
      (await gauges({ freeBytes: MIB, totalBytes })).disk?.neededBytes;
    expect(await needed(100 * GIB)).toBe(384 * MIB);
    expect(await needed(200 * MIB)).toBe(120 * MIB);
  });

  it('is ignored if the file system does not report it', async () => {
    const silent = await gauges({
      freeBytes: Number.POSITIVE_INFINITY,
      totalBytes: Number.POSITIVE_INFINITY,
    });
    expect(silent.freeSpace).toBe('enough');
    expect(silent.disk).toBeNull();
  });

  it('shrinks by what is written between two readings, and comes back with a reading', async () => {
    const disk = { freeBytes: 300 * MIB, totalBytes: 100 * GIB };
    const read = await gauges(disk);
    read.noteWritten(MIB);
    expect(read.freeSpace).toBe('enough');
    read.noteWritten(20 * MIB);
    expect(read.freeSpace).toBe('short');
    await read.refresh();
    expect(read.freeSpace).toBe('enough');
  });

  it('keeps its last value when the disk cannot be read', async () => {
    let fails = false;
    const read = made(async () => {
      if (fails) throw new Error('gone');
      return { freeBytes: MIB, totalBytes: GIB };
    });
    await read.refresh();
    fails = true;
    await read.refresh();
    expect(read.freeSpace).toBe('gone');
  });
});

it('reports its share of the memory of a shared process', async () => {
  const { memoryBytes } = await gauges({ freeBytes: GIB, totalBytes: GIB });
  expect((2 * memoryBytes) / process.memoryUsage.rss()).toBeCloseTo(1, 1);
});
