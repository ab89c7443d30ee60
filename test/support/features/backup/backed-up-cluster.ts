/** A cluster with backups to a store that counts its requests, with the default limits, in time that can skip. */
import { Archive } from '../../../../compute-node/features/backup/archive/archive.ts';
import type { ArchivePlace } from '../../../../compute-node/features/backup/archive/volume-archive.ts';
import { Backups } from '../../../../compute-node/features/backup/backups.ts';
import { chooseState } from '../../../../compute-node/features/backup/restore/choose.ts';
import { replay } from '../../../../compute-node/features/backup/restore/replay.ts';
import { DAY_MS, DEFAULT_BACKUP_LIMITS } from '../../../../src/backup/limits.ts';
import type { ObjectStore } from '../../../../src/env/object-store.ts';
import type { PointInTime } from '../../../../src/timeline/point-in-time.ts';
import { MemoryObjectStore, MemoryPages, plainCodec } from './memory-object-store.ts';
import { SkippingCluster, type SkippingNode } from '../../compute/skipping-cluster.ts';

export const WEEK_MS = 7 * DAY_MS;

/** Starts with the volumes `open` and `closed`, whose page 2 holds sevens. */
export async function backedUp(nodeCount: number) {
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
    list: (key, after) => counted(key).list(key, after),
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
  /** A test can replace `pause` to hold up trial restores. */
  const trials = { pause: async (): Promise<void> => {} };
  const options = {
    archive,
    tryRestore: (place: ArchivePlace) => trials.pause().then(() => tryRestore(place)),
    limits: DEFAULT_BACKUP_LIMITS,
    isIncluded: () => true,
  };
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
    ...{ cluster, store, requests, node, nodes, start, pass, archive, trials },
    stop: async (rank: number) => {
      const { backups, volumes, kill } = nodes[rank]!;
      await cluster.finish(backups!.stop(1_000));
      await cluster.finish(volumes.close());
      await cluster.finish(backups!.finish(1_000));
      kill();
    },
    restoredAt: async (name: string, pointInTime: PointInTime) => {
      const nowMicros = cluster.storage.nowMs * 1_000;
      const { survey, bound } = await chooseState(archive, { name, pointInTime, id: null }, nowMicros);
      const pages = new MemoryPages();
      await replay(survey, bound, pages, { onProgress: () => {}, onDamaged: () => {} });
      return pages.read(2)[0];
    },
    restored: async (name: string) => (await tryRestore((await archive.named(name))[0]!.place)).byte,
    requestsFor: (name: string) => requests.filter((key) => key.split('/')[2] === name).length,
  };
}
