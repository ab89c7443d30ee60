import { describe, expect, test, vi } from 'vitest';
import type { Lsn, NodeId, PageNumber, RunId } from '../../../../../src/log/lsn.ts';
import type { CoreEffect } from '../../../../../storage-node/core/api/effects.ts';
import { IMAGE, parseKey, parsePageKey } from '../../../../../storage-node/core/api/keys.ts';
import type { CoreLimits } from '../../../../../storage-node/core/api/limits.ts';
import { StorageCluster, TEST_CLUSTER, TEST_NODES } from '../../../../support/storage/storage-cluster.ts';
import { TestVolume } from '../../../../support/storage/storage-volume.ts';

const NODE = TEST_NODES[0]?.nodeId as NodeId;
const PAGES = [1, 2, 3, 4, 5, 6] as PageNumber[];

/** Returns the pages that the write batch holds as images. */
function imagesIn(effect: Extract<CoreEffect, { kind: 'persist' | 'write' }>): PageNumber[] {
  if (effect.kind === 'persist') return [];
  const keys = effect.ops.filter((op) => op.type === 'put').map(({ key }) => key);
  return keys
    .filter((key) => parseKey(key)?.kind === 'page' && parsePageKey(key).kind === IMAGE)
    .map((key) => parsePageKey(key).page);
}

function opened(options: ConstructorParameters<typeof StorageCluster>[0]) {
  const cluster = new StorageCluster({ nodes: TEST_NODES.slice(0, 1), ...options });
  const volume = new TestVolume('vol00000', { pgPages: 64 });
  cluster.ask(NODE, 'install', volume.install());
  const append = (records: ReturnType<TestVolume['write']>[]) =>
    cluster.ask(NODE, 'append', volume.append(records, { vdl: volume.lastLsn }));
  return { cluster, volume, append };
}

describe('coalescing', () => {
  test('leaves the records above the VDL in the log', () => {
    const images: PageNumber[] = [];
    const { cluster, volume, append } = opened({
      limits: { roundAgeMs: 50 },
      onDisk: (_node, effect) => void images.push(...imagesIn(effect)),
    });
    append([volume.write(1, 1, { image: true })]);
    cluster.ask(NODE, 'append', volume.append([volume.write(2, 1, { image: true })]));
    cluster.advance(1_000);
    expect(images).toEqual([1]);
  });

  test('reaches every closed volume of a node whose segments take turns', () => {
    let images = 0;
    const cluster = new StorageCluster({
      nodes: TEST_NODES.slice(0, 1),
      limits: { roundAgeMs: 50, chainRecords: 2 },
      onDisk: (_node, effect) => {
        images += imagesIn(effect).length;
      },
    });
    const count = 250;
    for (let i = 0; i < count; i += 1) {
      const volume = new TestVolume(`vol${String(i).padStart(5, '0')}`, { pgPages: 64 });
      cluster.ask(NODE, 'install', volume.install());
      const records = [true, false, false, false].map((image) => volume.write(1, 1, { image }));
      cluster.ask(NODE, 'append', volume.append(records, { vdl: volume.lastLsn }));
    }
    cluster.advance(1_000);
    expect(images).toBeGreaterThanOrEqual(count);
  });

  test('makes no more pages in a round than its batch may hold, and the others in the next ones', () => {
    const rounds: PageNumber[][] = [];
    const { cluster, volume, append } = opened({
      limits: { roundAgeMs: 50, chainRecords: 2, roundImages: 2 },
      onDisk: (_node, effect) => {
        const made = imagesIn(effect);
        if (made.length > 0) rounds.push(made);
      },
    });
    const write = (image: boolean) => {
      append(PAGES.map((page) => volume.write(page, 1, { image })));
      cluster.advance(300);
    };
    write(true);
    rounds.length = 0;
    for (let i = 0; i < 3; i += 1) write(false);
    expect(rounds.map((made) => made.length)).toEqual([2]);
    // The remaining pages are coalesced without being changed again.
    for (let i = 0; i < 2; i += 1) {
      append([volume.write(7, i)]);
      cluster.advance(300);
    }
    expect(rounds.map((made) => made.filter((page) => page !== 7).length)).toEqual([2, 2, 2]);
    expect(new Set(rounds.flat())).toEqual(new Set([...PAGES, 7]));
    const lsn = volume.lastLsn;
    const { pages } = cluster.ask(NODE, 'readPages', volume.readPages(PAGES, { lsn }));
    for (const { page, data } of pages) {
      const expected = volume.replay({ volume: volume.volume, run: 0 as RunId, lsn: lsn as Lsn }, page);
      expect(Buffer.compare(data, expected as Uint8Array), `page ${page}`).toBe(0);
    }
  });

  test.each([
    ['keeps a page in memory once a read would put many records on an image, in page form or not', true, 0],
    ['keeps no page in memory while nothing reads the segment', false, 6],
  ])('%s', (_, isRead, appliedRecords) => {
    const { cluster, volume, append } = opened({
      limits: { roundAgeMs: 50, chainRecords: 6, cacheFromRecords: 4 },
    });
    const read = (page: number) =>
      cluster.ask(NODE, 'readPages', volume.readPages([page], { lsn: volume.lastLsn }));
    const chains = () => cluster.ask(NODE, 'status', { clusterId: TEST_CLUSTER, onlyVolume: '' }).readChains;
    append([volume.write(1, 1, { image: true }), volume.write(2, 1, { image: true })]);
    if (isRead) read(2);
    for (let i = 0; i < 4; i += 1) append([volume.write(1, 1)]);
    // The chain is in page form now, and short enough to need no image.
    cluster.advance(300);
    append([volume.write(1, 1), volume.write(1, 1)]);
    cluster.advance(100);
    const before = chains();
    read(1);
    expect(chains().findIndex((count, records) => count > (before[records] ?? 0))).toBe(appliedRecords);
  });

  describe('of pages that change often', () => {
    const A = 1 as PageNumber;
    const B = 2 as PageNumber;
    const C = 3 as PageNumber;
    const D = 4 as PageNumber;

    function busy(
      pageCacheBytes: number,
      limits: Partial<CoreLimits> = {},
      nodes: typeof TEST_NODES = TEST_NODES.slice(0, 1),
    ) {
      const made: PageNumber[] = [];
      const { cluster, volume, append } = opened({
        nodes,
        limits: { roundAgeMs: 50, chainRecords: 4, pageCacheBytes, ...limits },
        onDisk: (_node, effect) => made.push(...imagesIn(effect)),
      });
      append([A, B, C, D].map((page) => volume.write(page, 1, { image: true })));
      const change = (page: PageNumber, rounds: number) => {
        for (let i = 0; i < rounds; i += 1) {
          // Only a segment with a reader has hot pages, and a real read would change the cache.
          for (const { chains } of cluster.core(NODE)?.segments.all() ?? []) chains.noteRead();
          append([volume.write(page, 1), volume.write(page, 1)]);
          cluster.advance(200);
        }
      };
      /** Returns how many records a read of the page applies. */
      const chainOf = (page: PageNumber): number => {
        const chains = () =>
          cluster.ask(NODE, 'status', { clusterId: TEST_CLUSTER, onlyVolume: '' }).readChains;
        const before = chains();
        const { pages } = cluster.ask(NODE, 'readPages', volume.readPages([page], { lsn: volume.lastLsn }));
        const expected = volume.replay({ volume: volume.volume, run: 0 as RunId, lsn: volume.lastLsn }, page);
        expect(Buffer.compare(pages[0]?.data as Uint8Array, expected as Uint8Array)).toBe(0);
        return chains().findIndex((count, records) => count > (before[records] ?? 0));
      };
      const restart = () => {
        cluster.restart(NODE);
        cluster.advance(5_000);
      };
      const query = vi.spyOn(cluster.disk(NODE), 'query');
      const queriedPages = () =>
        query.mock.calls
          .flatMap(([ranges]) => ranges)
          .flatMap(({ gte }) => (parseKey(gte)?.kind === 'page' ? parsePageKey(gte).page : []));
      return { made, change, chainOf, restart, query, queriedPages };
    }

    test('the store gets one version for many records while memory has the newest', () => {
      const { made, change, chainOf } = busy(2 * 4096);
      change(A, 20);
      expect(made.filter((page) => page === A).length).toBeLessThanOrEqual(2);
      expect(chainOf(A)).toBeLessThanOrEqual(4);
    });

    test('the store gets versions even when chain lengths are repeatedly forgotten', () => {
      const { made, change } = busy(2 * 4096, { pageHeads: 1, storedChainRecords: 12 });
      for (let i = 0; i < 20; i += 1) {
        change(A, 1);
        change(B, 1);
      }
      expect(made.filter((page) => page === A).length).toBeGreaterThan(2);
    });

    test('the store gets the newest version when a page is evicted from memory', () => {
      const { made, change, chainOf } = busy(4096);
      change(A, 10);
      made.length = 0;
      change(B, 10);
      expect(made).toContain(A);
      expect(chainOf(A)).toBe(0);
    });

    test('the round takes that version from memory, and reads nothing', () => {
      const { made, change, query, queriedPages } = busy(4096);
      change(A, 10);
      made.length = 0;
      query.mockClear();
      change(B, 10);
      expect(made).toContain(A);
      expect(new Set(queriedPages())).toEqual(new Set([B]));
    });

    test('the store also gets it after a restart, when the chain length is known only from the read that cached the page', () => {
      // A starting node requests its peer memory from the other nodes.
      const { made, change, chainOf, restart } = busy(4096, {}, TEST_NODES);
      change(A, 10);
      restart();
      expect(chainOf(A)).toBeGreaterThan(8);
      made.length = 0;
      change(B, 10);
      expect(made).toContain(A);
    });

    test('the least recently read or renewed is evicted, whatever was written to it since', () => {
      const { change, chainOf } = busy(2 * 4096, { roundAgeMs: 60_000, cacheFromRecords: 4 });
      change(A, 2);
      change(B, 2);
      change(A, 1);
      change(D, 2);
      expect(chainOf(B)).toBe(0);
      expect(chainOf(A)).toBeGreaterThan(4);
    });

    test('a page that enters memory causes only the evicted page to be stored, not all the others', () => {
      const { made, change } = busy(3 * 4096);
      for (const page of [A, B, C]) change(page, 10);
      made.length = 0;
      change(D, 10);
      expect(made.filter((page) => page !== D)).toEqual([A]);
    });
  });
});
