/** The backups of volumes that are not written, over weeks, with the default limits. */
import { expect, it } from 'vitest';
import { Archive } from '../../../../compute-node/backup/archive/archive.ts';
import type { ArchivePlace } from '../../../../compute-node/backup/archive/volume-archive.ts';
import { Backups } from '../../../../compute-node/backup/backups.ts';
import { replay } from '../../../../compute-node/backup/restore/replay.ts';
import { changeRetention } from '../../../../compute-node/timelines/pins/pins.ts';
import { DAY_MS, DEFAULT_BACKUP_LIMITS } from '../../../../src/backup/limits.ts';
import type { ObjectStore } from '../../../../src/env/object-store.ts';
import { toLsn } from '../../../../src/log/lsn.ts';
import { SNAPSHOT_PIN_PREFIX } from '../../../../src/timeline/resolve-point-in-time.ts';
import { MemoryObjectStore, MemoryPages, plainCodec } from '../../../support/memory-object-store.ts';
import { SkippingCluster, type SkippingNode } from '../../../support/skipping-cluster.ts';

const WEEK_MS = 7 * DAY_MS;

async function backedUp(nodeCount: number) {
  const cluster = new SkippingCluster();
  const store = new MemoryObjectStore();
  const requests: string[] = [];
  const counted = (key: string): MemoryObjectStore => {
    requests.push(key);
    return store;
  };
  const counting: ObjectStore = {
    url: store.url,
    put: (key, bytes) => counted(key).put(key, bytes),
    get: (key) => counted(key).get(key),
    list: (key) => counted(key).list(key),
    delete: (key) => counted(key).delete(key),
    close: () => {},
  };
  const archive = new Archive(counting, plainCodec());
  const tryRestore = async (place: ArchivePlace) => {
    const survey = await archive.at(place).survey();
    const pages = new MemoryPages();
    const damaged: string[] = [];
    const problem = await replay(survey, { by: 'lsn', value: survey.catalogue.newest?.lsn ?? 0 }, pages, {
      onProgress: () => {},
      onDamaged: ({ name }) => damaged.push(name),
    }).then(() => null, String);
    return { problem, damaged, byte: pages.read(2)[0] };
  };
  const options = { archive, tryRestore, limits: DEFAULT_BACKUP_LIMITS, isIncluded: () => true };
  const nodes: SkippingNode[] = [];
  const start = async (rank: number): Promise<void> => {
    // The entries in the list of compute nodes do not outlast a skip.
    const computeNodes = { position: async () => ({ rank, count: nodeCount }) };
    nodes[rank] = await cluster.startNode(
      `n${rank}`,
      (node) => new Backups({ ...node, ...options, computeNodes }),
    );
  };
  for (let rank = 0; rank < nodeCount; rank += 1) await start(rank);
  const isVisiting = (): boolean =>
    nodes.some(({ volumes }) => volumes.names().some((name) => !name.startsWith('open')));
  const pass = (ms: number) => cluster.pass(ms, ms < DAY_MS ? 10_000 : DAY_MS, isVisiting);
  const node = nodes[0]!;
  for (const name of ['open', 'closed']) {
    await node.write(name, 7);
    await cluster.finish(node.backups!.catchUp(name));
  }
  await node.close('closed');
  await pass(60_000);
  return {
    ...{ cluster, store, requests, node, nodes, start, pass, archive },
    restored: async (name: string) => (await tryRestore((await archive.named(name))[0]!.place)).byte,
    requestsFor: (name: string) => requests.filter((key) => key.split('/')[2] === name).length,
  };
}

it('expires old pieces, then costs at most ten requests a week with three compute nodes', async () => {
  const { cluster, requests, requestsFor, nodes, pass, archive, restored } = await backedUp(3);
  await pass(12 * WEEK_MS);
  requests.length = 0;
  cluster.calls.length = 0;
  await pass(3 * WEEK_MS);
  expect([requestsFor('open') / 3, requestsFor('closed') / 3]).toEqual([5, 7]);
  expect(cluster.calls.filter((call) => /settings-|clock-|name\//.test(call))).toEqual([]);
  for (const { catalogue, label } of await archive.survey(null)) {
    expect(catalogue.pieces.map(({ kind }) => kind)).toEqual(['base']);
    expect(label?.verified?.problem).toBeNull();
  }
  expect([await restored('open'), await restored('closed')]).toEqual([7, 7]);
  const { archive: backup, catalogue } = (await archive.survey('closed'))[0]!;
  for (const { backups } of nodes)
    expect(backups?.statusOfClosed(backup.place)).toMatchObject({
      state: 'complete',
      backup: { restorable: catalogue.ranges },
    });
});

it.each(['damaged', 'lost'])('repairs a resting backup whose objects are %s', async (fault) => {
  const { store, pass, restored } = await backedUp(2);
  await pass(WEEK_MS + DAY_MS);
  for (const key of [...store.objects.keys()].filter((name) => name.includes('_log_'))) {
    if (fault === 'lost') store.objects.delete(key);
    else store.objects.set(key, Uint8Array.of(1));
  }
  expect([await restored('open'), await restored('closed')]).toEqual([0, 0]);
  await pass(WEEK_MS + 2 * DAY_MS);
  expect([await restored('open'), await restored('closed')]).toEqual([7, 7]);
});

it('fills an emptied store again within a minute', async () => {
  const { store, pass, restored } = await backedUp(1);
  store.objects.clear();
  await pass(60_000);
  expect([await restored('open'), await restored('closed')]).toEqual([7, 7]);
});

it('catches up with all volumes of a primary that died', async () => {
  const { node, pass, restored } = await backedUp(2);
  const names = Array.from({ length: 10 }, (_, index) => `open-${index}`);
  for (const name of names) await node.write(name, 1);
  await pass(60_000);
  for (const name of names) await node.write(name, 2);
  node.kill();
  expect(await restored('open-9')).toBe(1);
  await pass(300_000);
  expect(await Promise.all(names.map(restored))).toEqual(names.map(() => 2));
});

it('records settings that another compute node has changed', async () => {
  const { cluster, node, pass, archive } = await backedUp(1);
  for (const {
    archive: { place },
  } of await archive.survey(null))
    await cluster.finish(node.context.directory.settings.change(place.volume, { foreignKeys: false }));
  await pass(60_000);
  expect((await archive.survey(null)).map(({ label }) => label?.foreignKeys)).toEqual([false, false]);
});

it.each([false, true])(
  'leaves the backup of a dropped volume alone until it expires (restart: %s)',
  async (restarts) => {
    const { cluster, node, start, pass, requests, requestsFor, archive } = await backedUp(1);
    const { directory } = node.context;
    // The drop gets no further than the name.
    await cluster.finish(directory.lookup('closed').then((named) => directory.takeName(named!)));
    if (restarts) {
      node.kill();
      await start(0);
    }
    await pass(3 * DAY_MS);
    requests.length = 0;
    await pass(32 * DAY_MS);
    expect([requestsFor('closed'), await archive.names()]).toEqual([0, ['closed', 'open']]);
    await pass(4 * DAY_MS);
    requests.length = 0;
    await pass(WEEK_MS);
    expect([requestsFor('closed'), await archive.names()]).toEqual([0, ['open']]);
  },
);

it('keeps the old pieces of a snapshot that the cached listing does not show yet', async () => {
  const { cluster, node, pass, archive } = await backedUp(1);
  await node.close('open');
  await pass(9 * WEEK_MS);
  Object.assign(node.context.directory.listing, { refresh: async () => {} });
  await cluster.finish(
    node.volumes.lookup('closed').then((named) => {
      const { volume } = named;
      const { listing, registers } = node.context.directory;
      const point = { volume, run: listing.manifest(volume)!.runs[0]!.id, lsn: toLsn(1) };
      return changeRetention(registers, named, (current) => ({
        ...current,
        pins: [{ name: `${SNAPSHOT_PIN_PREFIX}old`, point }],
      }));
    }),
  );
  await pass(4 * WEEK_MS);
  expect((await archive.survey('closed'))[0]?.catalogue.covers({ by: 'lsn', value: 1 })).toBe(true);
});

it('soon reports the backup of a volume that a primary of many others has closed', async () => {
  const { node, nodes, pass, archive } = await backedUp(2);
  const names = Array.from({ length: 24 }, (_, index) => `open-${index}`);
  for (const name of names) await node.write(name, 1);
  await pass(60_000);
  for (const name of ['open-3', 'open-11', 'open-19']) {
    await node.close(name);
    const { place } = (await archive.named(name))[0]!;
    const state = () => nodes[1]?.backups?.statusOfClosed(place).state;
    expect(state()).toBe('waiting');
    await pass(40_000);
    expect(state()).toBe('complete');
  }
});
