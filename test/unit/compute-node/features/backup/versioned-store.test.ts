/** A bucket with versioning keeps a marker for each deleted object, and a listing passes over those in its range. */
import { expect, it, vi } from 'vitest';
import { CopyScene } from '../../../../support/features/backup/copied-cluster.ts';

const HOUR_MS = 3_600_000;

async function versioned() {
  const scene = new CopyScene();
  const { store } = scene;
  const markers = new Set<string>();
  const seen = { requests: 0, mostPassed: 0 };
  const [put, get, list, remove] = [store.put, store.get, store.list, store.delete];
  const counted = <T>(result: T): T => {
    seen.requests += 1;
    return result;
  };
  vi.spyOn(store, 'put').mockImplementation((key, bytes) => counted(put.call(store, key, bytes)));
  vi.spyOn(store, 'get').mockImplementation((key) => counted(get.call(store, key)));
  vi.spyOn(store, 'delete').mockImplementation((key) => {
    markers.add(key);
    return counted(remove.call(store, key));
  });
  vi.spyOn(store, 'list').mockImplementation((folder, after = '') => {
    const passed = [...markers].filter(
      (key) => key.slice(0, key.lastIndexOf('/')) === folder && key > `${folder}/${after}`,
    );
    if (/footprints|labels|clocks/.test(folder)) seen.mostPassed = Math.max(seen.mostPassed, passed.length);
    return counted(list.call(store, folder, after));
  });
  const site = await scene.start();
  await site.write('shop', 1);
  await scene.pass(60_000);
  return { scene, site, markers, seen };
}

it('makes few requests and deletions while the cluster is idle, and still uploads the next commit', async () => {
  const { scene, site, markers, seen } = await versioned();
  const before = { requests: seen.requests, markers: markers.size };
  await scene.pass(HOUR_MS);
  expect(seen.requests - before.requests).toBeLessThan(270);
  expect(markers.size - before.markers).toBeLessThan(10);
  await site.write('shop', 2);
  expect(await scene.restore('shop')).toMatchObject({ byte: 2 });
});

it('passes over no old markers in the listings that uploads repeat', async () => {
  const { scene, site, markers, seen } = await versioned();
  for (let byte = 2; byte < 30; byte += 1) {
    await site.write('shop', byte);
    await scene.pass(20_000);
  }
  for (const folder of ['footprints', 'labels'])
    expect([...markers].filter((key) => key.includes(folder)).length).toBeGreaterThan(20);
  expect(seen.mostPassed).toBeLessThan(4);
});

it('stops showing that it runs once the other cluster has been silent for hours', async () => {
  const { scene, markers } = await versioned();
  const drill = await scene.start();
  await scene.pass(60_000);
  await drill.stop();
  await scene.pass(2.1 * HOUR_MS);
  const before = markers.size;
  await scene.pass(HOUR_MS / 2);
  expect(markers.size - before).toBeLessThan(10);
});
