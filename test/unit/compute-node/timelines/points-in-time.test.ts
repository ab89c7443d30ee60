/**
 * Tests points in time with all drivers except the SQL engine's, against real storage-node cores over an
 * in-memory transport, in real time.
 */
import { afterEach, describe, expect, it, vi } from 'vitest';
import { openDirectory, type VolumeDirectory } from '../../../../compute-node/cluster/io/directory.ts';
import { StorageLinks } from '../../../../compute-node/cluster/io/storage-links.ts';
import type { Engine } from '../../../../compute-node/engine/api.ts';
import type { OpenedPointInTime } from '../../../../compute-node/timelines/api.ts';
import { httpPrimaryAccess } from '../../../../compute-node/timelines/primary-access.ts';
import { TimelinesOnNode } from '../../../../compute-node/timelines/timelines.ts';
import { OpenVolumes } from '../../../../compute-node/volumes/open.ts';
import type { OpenedVolume } from '../../../../compute-node/volumes/registry.ts';
import type { AdministeredLog, VolumeLog } from '../../../../compute-node/log/volume-log.ts';
import { nodeClock } from '../../../../src/adapters/clock.ts';
import { nodeCrc32 } from '../../../../src/adapters/crc32.ts';
import { silentLogger } from '../../../../src/adapters/logger.ts';
import { nodeRandom } from '../../../../src/adapters/random.ts';
import { nodeTimers } from '../../../../src/adapters/timers.ts';
import type { Lsn, NodeId, PageNumber } from '../../../../src/log/lsn.ts';
import { decodeRetention, encodeRetention } from '../../../../src/register/codec.ts';
import { placeOf } from '../../../../src/register/place.ts';
import type { RetentionValue } from '../../../../src/register/values.ts';
import { parsePointInTime } from '../../../../src/timeline/point-in-time.ts';
import { TEST_NODES } from '../../../support/storage/storage-cluster.ts';
import { MemoryTransport } from '../../../support/log/writer-memory-transport.ts';
import { PeerAgents } from '../../../../src/adapters/tls/agents.ts';
import { closeVolume } from '../../../support/compute/close-volume.ts';

const NODES = TEST_NODES.map(({ nodeId }) => nodeId) as [NodeId, NodeId, NodeId, NodeId, NodeId, NodeId];
const PAGES = [1, 2, 3, 4, 5, 6] as const;
const common = { random: nodeRandom, clock: nodeClock, timers: nodeTimers, logger: silentLogger };
const closing: (() => unknown)[] = [];

afterEach(async () => {
  for (const close of closing.splice(0).reverse()) await close();
});

/** A stand-in for an engine. The tests read from its log directly. */
interface LogEngine extends Engine {
  readonly log: VolumeLog;
}

const engineOver = (log: VolumeLog): LogEngine =>
  ({ log, status: () => ({ connections: 0, transfers: 0 }), close: async () => {} }) as unknown as LogEngine;

class TestCluster {
  readonly transport = new MemoryTransport();
  directory!: VolumeDirectory;

  static async start(pgPages: number): Promise<TestCluster> {
    const cluster = new TestCluster();
    const { clients } = cluster.transport;
    closing.push(() => cluster.transport.close());
    const settings = { defaultPgPages: pgPages, lal: 1_000 };
    cluster.directory = await openDirectory({ ...common, clients, nodes: TEST_NODES, settings });
    closing.push(() => cluster.directory.close());
    await cluster.directory.createVolume('main');
    return cluster;
  }

  node(computeId: string): TestNode {
    const node = new TestNode(this, computeId);
    closing.push(() => node.close());
    return node;
  }

  async changeRetention(change: (value: RetentionValue) => RetentionValue): Promise<void> {
    const named = await this.directory.lookup('main');
    await this.directory.registers.changeVolume('retention', named!.volume, placeOf(named!), (bytes) =>
      encodeRetention(change(decodeRetention(bytes!))),
    );
  }
}

/** A compute node without SQL engines. */
class TestNode extends OpenVolumes {
  readonly timelines: TimelinesOnNode;
  readonly #links: StorageLinks;
  /** Lets a test change how the timelines see the volume's log. */
  present = (log: AdministeredLog): AdministeredLog => log;

  constructor({ directory, transport }: TestCluster, computeId: string) {
    const { clients } = transport;
    const links = new StorageLinks({
      ...common,
      clients,
      clusterId: directory.cluster.clusterId,
      computeId,
      computeUrl: `http://127.0.0.1:1/${computeId}`,
    });
    super({
      ...common,
      computeId,
      directory,
      clients,
      links,
      engines: {
        whenReady: async () => {},
        open: async (log) => engineOver(await log),
        openPast: async (log) => engineOver(log),
        openReplica: async (log) => engineOver(log),
      },
      commitTimeoutMs: 10_000,
      maxOpenVolumes: 20,
      crc32: nodeCrc32,
    });
    this.#links = links;
    const primaries = httpPrimaryAccess({ headersFor: async () => ({}), agents: new PeerAgents(null) });
    this.timelines = new TimelinesOnNode({
      listeners: [],
      ...common,
      directory,
      volumes: this,
      primaries,
      clients,
      links,
    });
  }

  override peek(name: string): Promise<OpenedVolume> | null {
    const opening = super.peek(name)?.then((opened) => ({ ...opened, log: this.present(opened.log) }));
    return opening ?? null;
  }

  async volume(): Promise<VolumeLog> {
    return (await this.get('main')).log;
  }

  async commit(fill: number, ...pages: number[]): Promise<Lsn> {
    const log = await this.volume();
    const body = new Uint8Array(4096).fill(fill);
    const { cpl } = log.submit({
      changes: pages.map((page) => ({ page: page as PageNumber, kind: 'image' as const, body })),
    });
    await log.whenDurable(cpl);
    return cpl;
  }

  get hasOpen(): boolean {
    return this.opened().length > 0;
  }

  /** Imitates a restart: the next use takes the volume over. */
  letGo(): Promise<void> {
    return closeVolume(this, 'main');
  }

  async backtrack(text: string): Promise<void> {
    await this.timelines.backtrack('main', parsePointInTime(text));
  }

  override async close(): Promise<void> {
    await this.timelines.close();
    await super.close();
    this.#links.close();
  }
}

/** Returns the first byte of each page, or null for a page that was never written. */
async function seen(log: VolumeLog): Promise<(number | null)[]> {
  const versions = await log.readPages(
    log.vdl,
    PAGES.map((page) => page as PageNumber),
  );
  return versions.map(({ lsn, data }) => (lsn === 0 ? null : (data[0] ?? null)));
}

const seenAt = (pointInTime: OpenedPointInTime): Promise<(number | null)[]> =>
  seen((pointInTime.engine as LogEngine).log);

/** Returns the current time. Later commits get later stamps. */
async function markTime(): Promise<string> {
  await pause(2);
  const at = new Date(nodeClock.now().wallMicros / 1_000).toISOString();
  await pause(2);
  return at;
}

const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

describe('points in time', () => {
  it('show what was visible then, across protection groups, writers and backtracks', async () => {
    const cluster = await TestCluster.start(2);
    const [writer, reader] = [cluster.node('c1'), cluster.node('c2')];
    const diary: { readonly at: string; readonly lsn: Lsn; readonly pages: (number | null)[] }[] = [];
    const note = async (): Promise<void> => {
      const log = await writer.volume();
      diary.push({ at: await markTime(), lsn: log.vdl, pages: await seen(log) });
    };
    await writer.volume();
    await note();
    for (let round = 1; round <= 4; round += 1) {
      for (let fill = 0; fill < 3; fill += 1) {
        await writer.commit(round * 10 + fill, 1 + ((round + fill) % 6), 1 + ((round * fill) % 6));
        await note();
      }
      if (round === 2) await writer.backtrack(`lsn:${diary[2]!.lsn}`);
      // This backtrack goes forward again, into the rewound range.
      else if (round === 3) await writer.backtrack(`lsn:${diary[6]!.lsn}`);
      else await writer.letGo();
      await note();
    }
    expect(diary[8]!.pages).toEqual(diary[2]!.pages);
    expect(diary[12]!.pages).toEqual(diary[6]!.pages);
    for (const node of [writer, reader]) {
      for (const { at, lsn, pages } of diary.slice(0, node === reader ? -1 : undefined)) {
        for (const text of [at, `lsn:${lsn}`]) {
          const pointInTime = await node.timelines.open('main', parsePointInTime(text));
          expect(await seenAt(pointInTime), text).toEqual(pages);
          pointInTime.release();
        }
      }
    }
  }, 60_000);

  it('that show the same state share their open resources', async () => {
    const cluster = await TestCluster.start(8);
    const node = cluster.node('c1');
    const lsn = await node.commit(1, 1);
    const at = await markTime();
    await node.letGo();
    const start = (await node.volume()).vdl;
    expect(start).toBeGreaterThan(lsn);
    const open = (text: string) => node.timelines.open('main', parsePointInTime(text));
    const [byLsn, byTime, byStart] = await Promise.all([open(`lsn:${lsn}`), open(at), open(`lsn:${start}`)]);
    expect(byTime.engine).toBe(byLsn.engine);
    expect(byStart.engine).toBe(byLsn.engine);
    expect(byStart.committedAtMicros).toBe(byLsn.committedAtMicros);
  }, 30_000);

  it('in closed runs are resolved without a writer, and possibly newer ones need a takeover first', async () => {
    const cluster = await TestCluster.start(8);
    const first = cluster.node('c1');
    const lsn = await first.commit(1, 1);
    const at = await markTime();
    await first.letGo();
    const second = await first.commit(2, 1);
    await first.letGo();

    const other = cluster.node('c2');
    for (const text of [`lsn:${lsn}`, at]) {
      expect((await other.timelines.resolve('main', parsePointInTime(text))).point).toMatchObject({
        lsn,
        run: 0,
      });
    }
    expect(other.hasOpen).toBe(false);
    expect((await other.timelines.resolve('main', parsePointInTime(`lsn:${second}`))).point).toMatchObject({
      lsn: second,
    });
    expect(other.hasOpen).toBe(true);
    const now = await other.timelines.resolve('main', null);
    expect(now.committedAtMicros).toBeGreaterThan(0);
    expect(now.point.lsn).toBe((await other.volume()).vdl);
  }, 30_000);

  it('are settled only when all that was stamped by then is durable', async () => {
    const cluster = await TestCluster.start(8);
    const node = cluster.node('c1');
    const early = await node.commit(1, 1);
    const before = await markTime();
    const late = await node.commit(2, 1);
    const at = await markTime();
    // Imitates a second commit whose quorum stays pending until a caller waits for it.
    let isWaitedFor = false;
    const waitFor = async (lsn: Lsn): Promise<void> => {
      isWaitedFor = lsn === late;
    };
    node.present = (log) =>
      new Proxy(log, {
        get: (target, property) => {
          if (property === 'vdl' && !isWaitedFor) return early;
          if (property === 'whenDurable') return waitFor;
          const value: unknown = Reflect.get(target, property, target);
          return typeof value === 'function' ? value.bind(target) : value;
        },
      });
    const resolve = async (text: string) =>
      (await node.timelines.resolve('main', parsePointInTime(text))).point.lsn;
    expect(await resolve(`lsn:${early}`)).toBe(early);
    expect(isWaitedFor).toBe(false);
    expect(await resolve(before)).toBe(early);
    isWaitedFor = false;
    expect(await resolve(at)).toBe(late);
    expect(isWaitedFor).toBe(true);
  }, 30_000);

  it('a relative time of zero includes what was acknowledged just before', async () => {
    const cluster = await TestCluster.start(8);
    const node = cluster.node('c1');
    for (let fill = 1; fill <= 5; fill += 1) {
      const cpl = await node.commit(fill, 1);
      expect((await node.timelines.resolve('main', parsePointInTime('-0s'))).point.lsn).toBe(cpl);
    }
    await pause(1_100);
    const last = await node.commit(6, 1);
    const undone = await node.timelines.backtrack('main', parsePointInTime('-0s'));
    expect(undone).toMatchObject({ to: { point: { lsn: last } }, undo: `lsn:${last}` });
  }, 30_000);

  it('that are pinned in the open run are read on a compute node that does not write', async () => {
    const cluster = await TestCluster.start(2);
    const [writer, reader] = [cluster.node('c1'), cluster.node('c2')];
    await writer.commit(1, 1, 4);
    await writer.commit(2, 1);
    // Its last record is far above the other protection groups' last.
    const { point } = await writer.timelines.resolve('main', null);
    await cluster.changeRetention((value) => ({ ...value, pins: [{ name: 'snapshot:kept', point }] }));
    await writer.commit(3, 1, 4);
    const pointInTime = await reader.timelines.open('main', parsePointInTime('kept'));
    expect(await seenAt(pointInTime)).toEqual([2, null, null, 1, null, null]);
    expect(reader.hasOpen).toBe(false);
  }, 30_000);

  it('outside the window are gone, and the window is named; a pin keeps one', async () => {
    const cluster = await TestCluster.start(8);
    const node = cluster.node('c1');
    const lsns: Lsn[] = [];
    const times: string[] = [];
    for (let fill = 1; fill <= 5; fill += 1) {
      lsns.push(await node.commit(fill, 1));
      times.push(await markTime());
    }
    const resolve = (text: string) => node.timelines.resolve('main', parsePointInTime(text));
    const pinned = (await resolve(`lsn:${lsns[1]}`)).point;
    const floor = lsns[3]!;
    const stamp = (await resolve(`lsn:${floor}`)).committedAtMicros!;
    await cluster.changeRetention((value) => ({
      ...value,
      floor,
      pins: [{ name: 'snapshot:kept', point: pinned }],
    }));
    await expect(resolve(`lsn:${lsns[2]}`)).rejects.toMatchObject({
      code: 'GONE',
      message: expect.stringContaining(`lsn:${floor}, ${new Date(stamp / 1_000).toISOString().slice(0, 19)}`),
    });
    await expect(resolve(`lsn:${floor}`)).resolves.toMatchObject({ point: { lsn: floor } });
    await expect(resolve(`lsn:${lsns[1]}`)).resolves.toMatchObject({ point: pinned });
    await expect(resolve('kept')).resolves.toMatchObject({ point: pinned });
    // Other commits of that time may have been collected, so it is no longer known that the pinned commit was
    // the newest.
    await expect(resolve(times[1]!)).rejects.toMatchObject({ code: 'GONE' });
    await expect(resolve('lost')).rejects.toMatchObject({ code: 'SNAPSHOT_NOT_FOUND' });
  }, 30_000);

  it('are gone if they left the window during the search, as their commits are collected one by one', async () => {
    const cluster = await TestCluster.start(8);
    const node = cluster.node('c1');
    const early = await node.commit(1, 1);
    const at = await markTime();
    const late = await node.commit(2, 1);
    const raised = cluster.changeRetention.bind(cluster, (value) => ({ ...value, floor: late }));
    for (const client of cluster.transport.clients.values()) {
      const call = client.call.bind(client);
      vi.spyOn(client, 'call').mockImplementation(async (method, ...rest) => {
        if (method === 'findCommit') await raised();
        return call(method, ...rest);
      });
    }
    for (const text of [at, `lsn:${early}`]) {
      const resolving = node.timelines.resolve('main', parsePointInTime(text));
      await expect(resolving).rejects.toMatchObject({ code: 'GONE' });
    }
  }, 30_000);

  it('after a backtrack to a point that has since been collected are still readable', async () => {
    const cluster = await TestCluster.start(8);
    const node = cluster.node('c1');
    const early = await node.commit(1, 1);
    const late = await node.commit(2, 1, 2);
    await node.backtrack(`lsn:${early}`);
    const between = await markTime();
    await node.commit(3, 2);
    // The target is opened while it is retained. Its engine must not be shared with a later reader of the
    // run's start.
    const target = await node.timelines.open('main', parsePointInTime(`lsn:${early}`));
    const start = await node.timelines.open('main', parsePointInTime(between));
    expect(start.engine).not.toBe(target.engine);
    // The window begins after the backtrack. The target lies below the window, and is what the run shows at
    // its start.
    await cluster.changeRetention((value) => ({ ...value, floor: (late + 1) as Lsn }));
    await node.letGo();
    await node.volume();
    const pointInTime = await node.timelines.open('main', parsePointInTime(between));
    expect(await seenAt(pointInTime)).toEqual([1, null, null, null, null, null]);
    await expect(node.timelines.resolve('main', parsePointInTime(`lsn:${early}`))).rejects.toMatchObject({
      code: 'GONE',
    });
  }, 30_000);

  it('of a volume that was never opened cause it to be opened, because a clone depends on its segments', async () => {
    const cluster = await TestCluster.start(2);
    const node = cluster.node('c1');
    const { point } = await node.timelines.resolve('main', parsePointInTime('lsn:0'));
    expect(point.lsn).toBe(0);
    expect(node.hasOpen).toBe(true);
  }, 30_000);

  it('are read from other nodes while some lag behind or are down', async () => {
    const cluster = await TestCluster.start(2);
    const node = cluster.node('c1');
    await node.commit(1, 1, 4);
    cluster.transport.cutOff(NODES[1]);
    cluster.transport.crash(NODES[4]);
    const lsn = await node.commit(2, 1);
    const pointInTime = await node.timelines.open('main', parsePointInTime(`lsn:${lsn}`));
    expect(await seenAt(pointInTime)).toEqual([2, null, null, 1, null, null]);
    cluster.transport.bringBack(NODES[1]);
    cluster.transport.crash(NODES[0]);
    expect(await seenAt(pointInTime)).toEqual([2, null, null, 1, null, null]);
  }, 30_000);
});
