/** A scrub keeps its schedule and its position across restarts. */
import { expect, test } from 'vitest';
import type { NodeId } from '../../../../../src/log/lsn.ts';
import { StorageCluster, TEST_CLUSTER } from '../../../../support/storage/storage-cluster.ts';
import { TestVolume } from '../../../../support/storage/storage-volume.ts';

const NODE = 'az1-a' as NodeId;
const PAGES = 640;
const MINUTE_MS = 60_000;

/** The node's first scrub is due after five minutes. It has ten steps for the pages, and each takes 20 seconds. */
function opened() {
  const limits = { scrubIntervalMs: 30 * MINUTE_MS, scrubStepMs: 20_000 };
  const cluster = new StorageCluster({ limits });
  const volume = new TestVolume('vol00000', { pgPages: PAGES });
  const install = volume.install();
  const records = [volume.write(1, 1), volume.write(PAGES, 2)];
  for (const node of cluster.nodeIds) {
    cluster.ask(node, 'install', install);
    cluster.ask(node, 'append', volume.append(records, { vdl: volume.lastLsn }));
  }
  cluster.advance(1_000);
  const scrub = (start = false) =>
    cluster.ask(NODE, 'scrub', { clusterId: TEST_CLUSTER, start, onlyVolume: '' });
  const restartAfter = (minutes: number): void => {
    cluster.advance(minutes * MINUTE_MS + 5_000);
    cluster.restart(NODE);
    cluster.advance(1_000);
  };
  return { cluster, scrub, restartAfter };
}

test('a node that restarts more often than a scrub takes still finishes one, and remembers when', () => {
  const { scrub, restartAfter } = opened();
  for (let i = 0; i < 2; i += 1) restartAfter(3);
  expect(scrub().finishedMicros).toBe(0);
  for (let i = 0; i < 3; i += 1) restartAfter(3);
  expect(scrub().finishedMicros).toBeGreaterThan(0);
});

test("an operator's scrub covers all pages, even if a resumed one is running", () => {
  const { cluster, scrub, restartAfter } = opened();
  const { totalPages } = scrub(true);
  expect(totalPages).toBe(PAGES);
  restartAfter(2);
  cluster.advance(MINUTE_MS + 5_000);
  expect(scrub().running).toBe(true);
  expect(scrub().totalPages).toBeLessThan(totalPages);
  expect(scrub(true)).toMatchObject({ totalPages, checkedPages: 0 });
});

test('an automatic scrub spreads many segments over half its period, and gives way to an operator', () => {
  const cluster = new StorageCluster({ limits: { scrubIntervalMs: 3 * MINUTE_MS } });
  for (let index = 10; index < 40; index += 1) {
    const volume = new TestVolume(`vol000${index}`);
    const append = volume.append([volume.write(1, 1)], { vdl: volume.lastLsn });
    for (const node of cluster.nodeIds) {
      cluster.ask(node, 'install', volume.install());
      cluster.ask(node, 'append', append);
    }
  }
  const scrub = (start = false) =>
    cluster.ask(NODE, 'scrub', { clusterId: TEST_CLUSTER, start, onlyVolume: 'vol00039' });
  // The scrub starts after 30 seconds, and takes a segment every three.
  cluster.advance(89_000);
  expect(scrub()).toMatchObject({ running: true, checkedPages: 20, totalPages: 30 });
  scrub(true);
  cluster.advance(500);
  expect(scrub()).toMatchObject({ running: false, checkedPages: 1 });
  cluster.advance(MINUTE_MS + 35_000);
  expect(scrub()).toMatchObject({ running: false, checkedPages: 11 });
});
