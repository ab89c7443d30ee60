import { mkdirSync, readdirSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { FileExtentDisk } from '../../../../../storage-node/adapters/extents/extent-disk.ts';
import { SECTOR_BYTES } from '../../../../../storage-node/adapters/journal-disk.ts';
import { cutPowerAtEach, quickDirectory } from '../../../../support/storage/power/cuts.ts';
import type { DiskStep } from '../../../../support/storage/power/volatile-disk.ts';
import { DiskWitness } from '../../../../support/storage/power/disk-witness.ts';

const sector = (fill: number): Uint8Array => new Uint8Array(SECTOR_BYTES).fill(fill);
let home: string;
let disk: FileExtentDisk;

beforeEach(async () => {
  home = await quickDirectory();
  disk = new FileExtentDisk(join(home, 'extents'));
});

afterEach(async () => {
  await disk.close();
  await rm(home, { recursive: true });
});

it('keeps every finished append, and its name, in a power cut at any step', async () => {
  const appends = [
    ['a', 0],
    ['a', SECTOR_BYTES],
    ['b', 0],
  ] as const;
  const ends: number[] = [];
  const steps = await DiskWitness.watch(home, { stores: [] }, async (witness) => {
    for (const [name, offset] of appends) {
      await disk.append(name, offset, [sector(ends.length + 1)]);
      ends.push(witness.steps.length);
    }
    return witness.steps;
  });
  const phaseOf = (taken: number): number => ends.filter((end) => end <= taken).length;
  const phases = new Set<number>();
  await cutPowerAtEach(steps, { phaseOf }, async (image, taken) => {
    phases.add(phaseOf(taken));
    for (const [i, [name, offset]] of appends.slice(0, phaseOf(taken)).entries())
      expect(image.get(`extents/${name}`)?.subarray(offset, offset + SECTOR_BYTES)).toEqual(sector(i + 1));
  });
  // The model of the disk keeps the name of a synced file, which not every file system does.
  const isNameSynced = ({ kind, path }: DiskStep): boolean => kind === 'sync' && path === 'extents';
  expect(ends.map((end) => steps.slice(0, end).filter(isNameSynced).length)).toEqual([1, 1, 2]);
  expect([...phases]).toEqual([0, 1, 2, 3]);
});

it('reports any error of one file as a failed read, which peers repair', async () => {
  mkdirSync(join(home, 'extents/a'), { recursive: true });
  expect(await disk.read('a', 0, 1)).toBeNull();
});

it('fails an append whose sync is refused', async () => {
  await DiskWitness.watch(home, { stores: [], refuses: (path) => path === 'extents/a' }, () =>
    expect(disk.append('a', 0, [sector(1)])).rejects.toMatchObject({ code: 'IO_ERROR' }),
  );
});

it('reads zeros beyond the end and from a deleted file, and creates nothing before the first append', async () => {
  expect([await disk.names(), readdirSync(home)]).toEqual([[], []]);
  await disk.append('a', 0, [sector(7)]);
  expect([...((await disk.read('a', SECTOR_BYTES - 1, 2)) ?? [])]).toEqual([7, 0]);
  await disk.remove('a');
  expect([[...((await disk.read('a', 0, 1)) ?? [])], await disk.sizeOf('a')]).toEqual([[0], 0]);
});
