import { describe, expect, test } from 'vitest';
import { PAGE_SIZE_BYTES } from '../../../../../src/base/limits.ts';
import type { Lsn, NodeId, RunId } from '../../../../../src/log/lsn.ts';
import { IMAGE, KIND, parseKey, parsePageKey } from '../../../../../storage-node/core/api/keys.ts';
import { StorageCluster, TEST_CLUSTER, TEST_NODES } from '../../../../support/storage/storage-cluster.ts';
import { TestVolume } from '../../../../support/storage/storage-volume.ts';

const NODE = 'az1-a' as NodeId;

function opened(limits: ConstructorParameters<typeof StorageCluster>[0] = {}) {
  const cluster = new StorageCluster(limits);
  const volume = new TestVolume('vol00000', { pgPages: 64 });
  for (const node of cluster.nodeIds) cluster.ask(node, 'install', volume.install());
  const append = (count: number, pages: number) => {
    const records = volume.writeMany(count, pages);
    for (const node of cluster.nodeIds) {
      cluster.ask(node, 'append', volume.append(records, { vdl: volume.lastLsn }));
    }
  };
  return { cluster, volume, append };
}

/** Clears the suspect pages as if they had been repaired. The tests undo their damage themselves. */
function clearSuspectPages(cluster: StorageCluster): void {
  for (const segment of cluster.core(NODE)?.segments.all() ?? []) segment.suspectPages.clear();
}

describe('page reads', () => {
  test('are refused with a reason: BEHIND, CUT, GONE unless pinned, BAD_REQUEST, TOO_LARGE', () => {
    const { cluster, volume, append } = opened();
    append(10, 4);
    const code = (request: ReturnType<TestVolume['readPages']>) =>
      cluster.ask(NODE, 'readPages', request).refusal?.code ?? 'served';
    const at = (lsn: number, run = 0) => ({ lsn: lsn as Lsn, run: run as RunId });
    expect(code(volume.readPages([1], { ...at(10), requiredScl: 11 as Lsn }))).toBe('BEHIND');
    expect(code(volume.readPages([1], at(10, 3)))).toBe('BEHIND');
    expect(code(volume.readPages([70], at(10)))).toBe('BAD_REQUEST');
    expect(
      code(
        volume.readPages(
          Array.from({ length: 201 }, () => 1),
          at(10),
        ),
      ),
    ).toBe('TOO_LARGE');
    volume.takeOver('w2');
    const pins = [{ name: 'p', point: { volume: volume.volume, run: 0 as RunId, lsn: 4 as Lsn } }];
    cluster.ask(NODE, 'fence', volume.fence());
    cluster.ask(NODE, 'install', volume.install(0, volume.retention(6, pins)));
    expect(code(volume.readPages([1], { ...at(11), requiredScl: 10 as Lsn }))).toBe('CUT');
    expect(code(volume.readPages([1], at(5)))).toBe('GONE');
    expect(code(volume.readPages([1], at(4)))).toBe('served');
    expect(code(volume.readPages([1], at(6)))).toBe('served');
    // The end of a closed run stays readable as long as the run that continues from it.
    cluster.ask(NODE, 'install', volume.install(0, volume.retention(100, pins)));
    expect(code(volume.readPages([1], at(10)))).toBe('served');
    expect(code(volume.readPages([1], at(9)))).toBe('GONE');
  });

  test('the tail that the segment knows is required even if the requester does not know it', () => {
    const { cluster, volume, append } = opened();
    append(4, 4);
    volume.writeMany(2, 4);
    const late = volume.append([], { vdl: 6 as Lsn });
    cluster.cut(NODE, TEST_NODES[1]?.nodeId as NodeId);
    expect(cluster.ask(NODE, 'append', late).scl).toBe(4);
    const request = volume.readPages([1], { lsn: 6 as Lsn, requiredScl: 0 as Lsn });
    expect(cluster.ask(NODE, 'readPages', request).refusal?.code).toBe('BEHIND');
  });

  test('are counted by the records that each was made of', () => {
    const { cluster, volume } = opened({ limits: { roundAgeMs: 10_000, chainRecords: 1_000 } });
    const records = [
      volume.write(1, 1, { image: true }),
      volume.write(1, 2),
      volume.write(1, 3),
      volume.write(2, 1),
    ];
    cluster.ask(NODE, 'append', volume.append(records, { vdl: volume.lastLsn }));
    cluster.ask(NODE, 'readPages', volume.readPages([1, 2, 3], { lsn: volume.lastLsn }));
    expect(
      cluster.ask(NODE, 'status', { clusterId: TEST_CLUSTER, onlyVolume: '' }).readChains.slice(0, 4),
    ).toEqual([2, 0, 1, 0]);
  });

  test('a page that was never written is reported as such', () => {
    const { cluster, volume, append } = opened();
    append(4, 4);
    const reply = cluster.ask(NODE, 'readPages', volume.readPages([60, 2], { lsn: 4 as Lsn }));
    expect(reply.pages.map(({ page, lsn, data }) => [page, lsn, data.length])).toEqual([
      [60, 0, 0],
      [2, expect.any(Number), PAGE_SIZE_BYTES],
    ]);
  });

  test('a scan over many neighbouring pages, some with long histories, some with none', () => {
    const { cluster, volume, append } = opened({ limits: { roundAgeMs: 50, chainRecords: 3 } });
    append(40, 30);
    for (let i = 0; i < 6; i += 1) {
      append(20, 3);
      cluster.advance(200);
    }
    append(10, 40);
    cluster.advance(500);
    const lsn = volume.lastLsn;
    const pages = Array.from({ length: 48 }, (_, i) => i + 1);
    const reply = cluster.ask(NODE, 'readPages', volume.readPages(pages, { lsn }));
    expect(reply.refusal).toBeNull();
    for (const { page, data } of reply.pages) {
      const expected =
        volume.replay({ volume: volume.volume, run: 0 as RunId, lsn }, page) ?? new Uint8Array(0);
      expect(Buffer.compare(data, expected), `page ${page}`).toBe(0);
    }
  });

  test('a clone shows its parent beneath its own records, as it was at the branch point', () => {
    const { cluster, volume, append } = opened({
      limits: { roundAgeMs: 50, chainRecords: 3 },
      nodes: TEST_NODES.slice(0, 1),
    });
    append(12, 4);
    cluster.advance(300);
    append(6, 4);
    const at = { run: 0 as RunId, lsn: 15 as Lsn };
    const clone = new TestVolume('clone000', { pgPages: 64, cloneOf: { of: volume, ...at } });
    append(6, 4);
    cluster.ask(NODE, 'install', clone.install());
    const check = () => {
      for (const lsn of [15, 16, 18, clone.lastLsn] as Lsn[]) {
        const reply = cluster.ask(NODE, 'readPages', clone.readPages([1, 2, 3, 4, 5], { lsn }));
        expect(reply.refusal).toBeNull();
        for (const { page, data } of reply.pages) {
          const expected =
            clone.replay({ volume: clone.volume, run: 0 as RunId, lsn }, page) ?? new Uint8Array(0);
          expect(Buffer.compare(data, expected), `page ${page} at ${lsn}`).toBe(0);
        }
      }
    };
    for (let i = 0; i < 5; i += 1) {
      const records = [1, 3, 1].map((page) => clone.write(page, 60 + i));
      cluster.ask(NODE, 'append', clone.append(records));
      cluster.ask(NODE, 'append', clone.append([], { vdl: clone.lastLsn }));
      check();
      cluster.advance(300);
      check();
    }
    // The clone's chains are shortened like any others, although they begin in the parent.
    const images = [...cluster.disk(NODE).entries()].filter(
      ([key]) =>
        key[0] === KIND.page && parsePageKey(key).kind === IMAGE && parseKey(key)?.volume === clone.volume,
    );
    expect(images.length).toBeGreaterThan(0);
  });

  test('a clone materializes a long chain of its parent once, written to or not, however far the parent has advanced', () => {
    const { cluster, volume } = opened({ limits: { roundAgeMs: 50 }, nodes: TEST_NODES.slice(0, 1) });
    const write = (to: TestVolume, count: number) => {
      for (let i = 0; i < count; i += 1) {
        const records = [to.write(1, i), to.write(1, i + 50)];
        cluster.ask(NODE, 'append', to.append(records, { vdl: to.lastLsn }));
        cluster.advance(100);
      }
    };
    write(volume, 30);
    const at = { run: 0 as RunId, lsn: volume.lastLsn };
    const clone = new TestVolume('clone000', { pgPages: 64, cloneOf: { of: volume, ...at } });
    write(volume, 2);
    cluster.ask(NODE, 'install', clone.install());
    const chains = () => cluster.ask(NODE, 'status', { clusterId: TEST_CLUSTER, onlyVolume: '' }).readChains;
    /** Returns how many records the read applies. */
    const read = (): number => {
      const before = chains();
      const lsn = clone.lastLsn;
      const { pages } = cluster.ask(NODE, 'readPages', clone.readPages([1], { lsn }));
      const expected = clone.replay({ volume: clone.volume, run: 0 as RunId, lsn }, 1);
      expect(Buffer.compare(pages[0]?.data as Uint8Array, expected as Uint8Array)).toBe(0);
      return chains().findIndex((count, records) => count > (before[records] ?? 0));
    };
    expect(read()).toBeGreaterThan(16);
    expect(read()).toBe(0);
    write(clone, 3);
    expect(read()).toBeLessThanOrEqual(6);
  });

  test('a clone of a clone has an image of each page that it changes, so that no read goes through all levels below', () => {
    const { cluster, volume, append } = opened({
      limits: { roundAgeMs: 50 },
      nodes: TEST_NODES.slice(0, 1),
    });
    append(12, 4);
    const imagesOf = (clone: TestVolume) =>
      [...cluster.disk(NODE).entries()]
        .map(([key]) => key)
        .filter((key) => parseKey(key)?.kind === 'page' && parseKey(key)?.volume === clone.volume)
        .map((key) => parsePageKey(key))
        .filter(({ kind }) => kind === IMAGE)
        .map(({ page }) => page);
    const cloneOf = (of: TestVolume, name: string) => {
      const clone = new TestVolume(name, {
        pgPages: 64,
        cloneOf: { of, run: 0 as RunId, lsn: of.lastLsn },
      });
      cluster.ask(NODE, 'install', clone.install());
      cluster.ask(NODE, 'append', clone.append([clone.write(2, 7), clone.write(3, 8)]));
      cluster.ask(NODE, 'append', clone.append([], { vdl: clone.lastLsn }));
      cluster.advance(500);
      return clone;
    };
    const first = cloneOf(volume, 'clone001');
    const second = cloneOf(first, 'clone002');
    // Reading one level below costs less than keeping an image.
    expect(imagesOf(first)).toEqual([]);
    expect(imagesOf(second)).toEqual([2, 3]);
    const at = { run: 0 as RunId, lsn: second.lastLsn };
    for (const { page, data } of cluster.ask(NODE, 'readPages', second.readPages([1, 2, 3, 4], at)).pages)
      expect(Buffer.compare(data, second.replay({ volume: second.volume, ...at }, page)!)).toBe(0);
  });

  test('a clone is served only where its parent is, complete to the branch point', () => {
    const { cluster, volume } = opened({ nodes: TEST_NODES.slice(0, 1) });
    const [first, , third] = [volume.writeMany(4, 4), volume.writeMany(2, 4), volume.writeMany(2, 4)];
    cluster.ask(NODE, 'append', volume.append(first ?? []));
    cluster.ask(NODE, 'append', volume.append(third ?? []));
    const code = (parent: TestVolume, lsn: number) => {
      const cloneOf = { of: parent, run: 0 as RunId, lsn: lsn as Lsn };
      const clone = new TestVolume(`clone${parent.volume}${lsn}`, { pgPages: 64, cloneOf });
      cluster.ask(NODE, 'install', clone.install());
      const reply = cluster.ask(NODE, 'readPages', clone.readPages([1], { lsn: clone.lastLsn }));
      return reply.refusal?.code ?? 'served';
    };
    expect(code(volume, 4)).toBe('served');
    expect(code(volume, 7)).toBe('BEHIND');
    expect(code(new TestVolume('elsewhere', { pgPages: 64 }), 1)).toBe('NO_SEGMENT');
  });

  test('chains at the head stay bounded in page form, whatever was written', () => {
    const { cluster, volume, append } = opened({ limits: { roundAgeMs: 50, storedChainRecords: 40 } });
    for (let i = 0; i < 12; i += 1) {
      append(60, 3);
      cluster.advance(100);
    }
    cluster.advance(500);
    const images = new Map<number, number>();
    const newest = new Map<number, number>();
    const core = cluster.core(NODE);
    for (const [key, value] of cluster.disk(NODE).entries()) {
      if (key[0] !== KIND.page) continue;
      const { page, lsn, kind } = parsePageKey(key);
      if (kind === 1) images.set(page, Math.max(images.get(page) ?? 0, lsn));
      else {
        for (const record of core?.values.decodeBundle(key, value).records ?? []) {
          newest.set(page, Math.max(newest.get(page) ?? 0, record.lsn));
        }
      }
    }
    for (const [page, lsn] of newest) {
      const since = volume.log.filter(
        ({ record }) => record.page === page && record.lsn > (images.get(page) ?? 0) && record.lsn <= lsn,
      );
      expect(since.length, `page ${page}`).toBeLessThanOrEqual(40);
    }
  });
});

describe('damage', () => {
  function coalesced() {
    const made = opened({
      limits: { roundAgeMs: 50, chainRecords: 3, keptImageDeltaBytes: 1_000_000, pageCacheBytes: 1 },
    });
    for (let i = 0; i < 5; i += 1) {
      made.append(12, 4);
      made.cluster.advance(200);
    }
    return made;
  }

  test('a flipped byte in any page entry, or a missing entry, never yields an older or wrong page', () => {
    const { cluster, volume } = coalesced();
    const disk = cluster.disk(NODE);
    const lsn = volume.lastLsn;
    let refused = 0;
    const read = (page: number) => {
      const reply = cluster.ask(NODE, 'readPages', volume.readPages([page], { lsn }));
      if (reply.refusal !== null) {
        expect(reply.refusal.code).toBe('CORRUPT');
        refused += 1;
        clearSuspectPages(cluster);
        return;
      }
      const expected = volume.replay({ volume: volume.volume, run: 0 as RunId, lsn }, page);
      expect(Buffer.compare(reply.pages[0]?.data ?? new Uint8Array(0), expected ?? new Uint8Array(0))).toBe(
        0,
      );
    };
    for (const [key, value] of [...disk.entries()]) {
      if (key[0] !== KIND.page) continue;
      const { page } = parsePageKey(key);
      for (const at of [0, 3, value.length >> 1, value.length - 1]) {
        const flipped = value.slice();
        flipped[at] = (flipped[at] as number) ^ 0x10;
        disk.put(key, flipped);
        read(page);
      }
      disk.delete(key);
      read(page);
      disk.put(key, value);
      read(page);
    }
    expect(refused).toBeGreaterThan(10);
  });

  test('entries that changed places, or are gone from the middle or the end of a page, are noticed', () => {
    const { cluster, volume } = opened({
      limits: { roundAgeMs: 50, pageCacheBytes: 1 },
      nodes: TEST_NODES.slice(0, 1),
    });
    for (let round = 0; round < 4; round += 1) {
      const records = [1, 2].map((page) => volume.write(page, 31 + round, { offset: 100 * round }));
      cluster.ask(NODE, 'append', volume.append(records));
      cluster.ask(NODE, 'append', volume.append([], { vdl: volume.lastLsn }));
      cluster.advance(200);
    }
    const disk = cluster.disk(NODE);
    const entries = (page: number) =>
      [...disk.entries()]
        .filter(([key]) => key[0] === KIND.page && parsePageKey(key).page === page)
        .sort(([a], [b]) => parsePageKey(a).lsn - parsePageKey(b).lsn);
    const code = (page: number) =>
      cluster.ask(NODE, 'readPages', volume.readPages([page], { lsn: volume.lastLsn })).refusal?.code ??
      'served';
    const ones = entries(1);
    expect(ones.length).toBe(4);
    expect(code(1)).toBe('served');
    for (const [key, value] of ones) {
      disk.delete(key);
      expect(code(1), `without the entry at ${parsePageKey(key).lsn}`).toBe('CORRUPT');
      clearSuspectPages(cluster);
      disk.put(key, value);
    }
    const [one, two] = [entries(1)[0], entries(2)[0]];
    if (one === undefined || two === undefined) throw new Error('no entries');
    disk.put(one[0], two[1]);
    expect(code(1)).toBe('CORRUPT');
    clearSuspectPages(cluster);
    disk.put(one[0], one[1]);
    expect(code(1)).toBe('served');
    // Even without the page's head in memory, the backlinks reveal a gap in the middle.
    cluster.restart(NODE);
    cluster.pump();
    clearSuspectPages(cluster);
    const [middle] = ones[2] ?? [];
    disk.delete(middle as Uint8Array);
    expect(code(1)).toBe('CORRUPT');
  });

  test('after a lost round its records are coalesced again, and the output of later rounds is replaced', () => {
    const limits = { roundAgeMs: 50, chainRecords: 3, pageCacheBytes: 1 };
    const { cluster, volume } = opened({ limits, nodes: TEST_NODES.slice(0, 1) });
    const round = (count: number) => {
      const records = Array.from({ length: count }, (_, i) =>
        volume.write(1, 31 + i, { offset: 10 * volume.lastLsn }),
      );
      cluster.call(NODE, 'append', volume.append(records));
      cluster.call(NODE, 'append', volume.append([], { vdl: volume.lastLsn }));
    };
    for (const count of [1, 2, 2]) {
      round(count);
      cluster.advance(200);
    }
    // The second of three rounds is lost; the third left a bundle and an image.
    cluster.restart(NODE, { loseWrite: 1 });
    round(2);
    cluster.advance(1_000);
    const segment = cluster.core(NODE)?.segments.get(volume.volume, 0 as never);
    expect(segment?.coalesced).toBe(7);
    for (let lsn = 1; lsn <= 7; lsn += 1) {
      const reply = cluster.ask(NODE, 'readPages', volume.readPages([1], { lsn: lsn as Lsn }));
      expect(reply.refusal).toBeNull();
      const expected = volume.replay({ volume: volume.volume, run: 0 as RunId, lsn: lsn as Lsn }, 1);
      expect(
        Buffer.compare(reply.pages[0]?.data ?? new Uint8Array(0), expected ?? new Uint8Array(0)),
        `at ${lsn}`,
      ).toBe(0);
    }
  });

  test('a second crash while lost rounds are done again leaves nothing behind that contradicts them', () => {
    let rounds = 0;
    const { cluster, volume } = opened({
      limits: { roundAgeMs: 50, roundRecords: 3 },
      nodes: TEST_NODES.slice(0, 1),
      onDisk: (_node, effect) => {
        if (effect.kind !== 'write') return;
        if (effect.ops.some(({ type, key }) => type === 'put' && parseKey(key)?.kind === 'round'))
          rounds += 1;
      },
    });
    const change = (page: number) => {
      cluster.ask(NODE, 'append', volume.append([volume.write(page, 1)], { vdl: volume.lastLsn }));
      cluster.advance(100);
    };
    for (const page of [1, 1, 1, 1, 1, 2, 2, 2, 2, 2, 2, 2]) change(page);
    cluster.restart(NODE, { loseWrite: 9 });
    rounds = 0;
    while (rounds < 2) if (!cluster.runOne()) cluster.advance(50, { pump: false });
    const segment = () => cluster.core(NODE)?.segments.get(volume.volume, 0 as never);
    expect(segment()?.coalesced).toBeLessThan(volume.lastLsn - 3);
    cluster.restart(NODE);
    cluster.advance(2_000);
    expect(segment()?.coalesced).toBe(volume.lastLsn);
    const { pages } = cluster.ask(NODE, 'readPages', volume.readPages([2], { lsn: volume.lastLsn }));
    const expected = volume.replay({ volume: volume.volume, run: 0 as RunId, lsn: volume.lastLsn }, 2);
    expect(Buffer.compare(pages[0]?.data ?? new Uint8Array(0), expected as Uint8Array)).toBe(0);
    expect(cluster.logs.filter(({ message }) => message === 'found suspect pages')).toEqual([]);
  });

  test('damaged chunks are not sent to peers, and after a restart they count as possibly acknowledged', () => {
    const { cluster, volume, append } = opened();
    append(6, 4);
    const records = volume.writeMany(2, 4);
    cluster.ask(NODE, 'append', volume.append(records));
    const disk = cluster.disk(NODE);
    for (const [key, value] of [...disk.entries()]) {
      if (key[0] !== KIND.chunk) continue;
      const flipped = value.slice();
      flipped[flipped.length - 3] = (flipped[flipped.length - 3] as number) ^ 1;
      disk.put(key, flipped);
    }
    cluster.restart(NODE);
    cluster.pump();
    for (const other of TEST_NODES.slice(1)) cluster.cut(NODE, other.nodeId);
    // The journal still has them: nothing is lost.
    expect(cluster.ask(NODE, 'fence', volume.fence())).toMatchObject({ intact: true, scl: 8 });
  });

  test('acknowledged records that neither store nor journal has cause quarantine until peers supply them', () => {
    const { cluster, volume, append } = opened({ ringEntries: 1 });
    append(6, 4);
    // After one more entry, the journal's ring no longer has the append.
    cluster.ask(NODE, 'append', volume.append([]));
    const disk = cluster.disk(NODE);
    for (const [key] of [...disk.entries()]) if (key[0] === KIND.chunk) disk.delete(key);
    cluster.restart(NODE);
    cluster.pump();
    for (const other of TEST_NODES.slice(1)) cluster.cut(NODE, other.nodeId);
    cluster.advance(600);
    expect(cluster.ask(NODE, 'fence', volume.fence())).toMatchObject({ intact: false, scl: 0, watermark: 6 });
    const next = volume.append(volume.writeMany(1, 4));
    expect(cluster.ask(NODE, 'append', next).refusal?.code).toBe('QUARANTINED');
    const request = volume.readPages([1], { lsn: 6 as Lsn });
    expect(cluster.ask(NODE, 'readPages', request).refusal?.code).toBe('QUARANTINED');
    cluster.heal();
    cluster.advance(2_000);
    expect(cluster.ask(NODE, 'fence', volume.fence())).toMatchObject({ intact: true, scl: 6 });
    expect(cluster.ask(NODE, 'append', next).scl).toBe(7);
  });

  test('a quarantine also ends when a committed manifest cuts what is missing', () => {
    const { cluster, volume, append } = opened({ ringEntries: 1 });
    append(6, 4);
    const ghosts = volume.writeMany(2, 4);
    cluster.ask(NODE, 'append', volume.append(ghosts));
    cluster.ask(NODE, 'append', volume.append([]));
    const disk = cluster.disk(NODE);
    const chunks = [...disk.entries()].filter(([key]) => key[0] === KIND.chunk);
    disk.delete((chunks[chunks.length - 1] as (typeof chunks)[number])[0]);
    cluster.restart(NODE);
    cluster.pump();
    for (const other of TEST_NODES.slice(1)) cluster.cut(NODE, other.nodeId);
    expect(cluster.ask(NODE, 'fence', volume.fence())).toMatchObject({ intact: false, watermark: 8 });
    volume.takeOver('w2', 6 as Lsn);
    cluster.ask(NODE, 'fence', volume.fence());
    cluster.call(NODE, 'install', volume.install());
    cluster.advance(600);
    expect(cluster.ask(NODE, 'fence', volume.fence())).toMatchObject({ intact: true, scl: 6, watermark: 6 });
  });
});
