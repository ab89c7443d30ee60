import { expect, it } from 'vitest';
import { type Summed, VolumeSeries } from '../../../../compute-node/monitoring/volume-series.ts';
import { type OpenedVolume, VolumeRegistry } from '../../../../compute-node/volumes/registry.ts';
import { silentLogger } from '../../../../src/adapters/logger.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

async function nodeWith(count: number) {
  const clock = new ManualClock();
  const looked = new Set<string>();
  const states = Array.from({ length: count }, () => ({ commits: 0, pageCache: { bytes: 0 } }));
  const close = async () => {};
  const open = async (name: string) => {
    const status = () => looked.add(name) && states[Number(name)];
    const log = { volume: name, obstacle: null, status: () => ({}), close };
    return { name, log, engine: { status, isAtRest: true, close } } as unknown as OpenedVolume;
  };
  const registry = new VolumeRegistry({ maxOpenVolumes: count, logger: silentLogger, open });
  const series = new VolumeSeries(registry, clock);
  const volumes = await Promise.all(states.map((_, i) => registry.get(String(i))));
  const commit = (index: number, times = 1): void => {
    for (let i = 0; i < times; i += 1) registry.noteUse(volumes[index]!.log);
    states[index]!.commits += times;
    states[index]!.pageCache.bytes = 4_096;
  };
  const read = (field: Summed = 'commits') =>
    Object.fromEntries(series.read().readings.map(({ volume, values }) => [volume, values[field]]));
  return { clock, looked, states, registry, volumes, commit, read };
}

it('lists all of 64 volumes', async () => {
  const { read, volumes } = await nodeWith(64);
  expect(Object.keys(read())).toEqual(volumes.map(({ name }) => name));
});

it('visits only the listed and the used ones among many, and sums those that are not listed', async () => {
  const { clock, looked, states, registry, commit, read } = await nodeWith(1_000);
  expect(Object.keys(read())).toHaveLength(17);
  looked.clear();
  for (const index of [0, 500, 600]) commit(index);
  await registry.transition('600', 'close', (slot) => slot.closeNow());
  expect(read()).toMatchObject({ 0: 1, '(others)': 2 });
  expect(read('bytes')).toMatchObject({ 0: 4_096, '(others)': 4_096 });
  expect(looked.size).toBe(18);
  states[500]!.pageCache.bytes = 0;
  clock.advance(5_000);
  expect(read('bytes')['(others)']).toBe(0);
});

it('lists a volume that becomes busy or refuses writes, and no counter falls', async () => {
  const { clock, volumes, commit, read } = await nodeWith(100);
  read();
  commit(50, 10);
  commit(60);
  Object.assign(volumes[60]!.log, { obstacle: {} });
  expect(read()['(others)']).toBe(11);
  clock.advance(60_000);
  expect(read()).toMatchObject({ 50: 10, 60: 1, '(others)': 11 });
});
