/**
 * Tests an open volume with all its drivers, against real storage-node cores over an in-memory transport, in
 * real time.
 */
import { Readable } from 'node:stream';
import { setImmediate as turn, setTimeout as sleep } from 'node:timers/promises';
import { afterEach, describe, expect, it } from 'vitest';
import { openDirectory } from '../../../../../compute-node/cluster/io/directory.ts';
import { openWrittenLog } from '../../../../../compute-node/log/write/io/written-log.ts';
import { StorageLinks } from '../../../../../compute-node/cluster/io/storage-links.ts';
import { takeOverVolume } from '../../../../../compute-node/log/take-over/io/run.ts';
import type { VolumeLog } from '../../../../../compute-node/log/volume-log.ts';
import type { WriterLimits } from '../../../../../compute-node/log/write/writer-types.ts';
import { nodeClock } from '../../../../../src/adapters/clock.ts';
import { nodeTimers } from '../../../../../src/adapters/timers.ts';
import { nodeCrc32 } from '../../../../../src/adapters/crc32.ts';
import { silentLogger } from '../../../../../src/adapters/logger.ts';
import { nodeRandom } from '../../../../../src/adapters/random.ts';
import type { Clock } from '../../../../../src/env/env.ts';
import type { Lsn, NodeId, PageNumber } from '../../../../../src/log/lsn.ts';
import type { Mtr } from '../../../../../src/log/record.ts';
import { TEST_NODES } from '../../../../support/storage/storage-cluster.ts';
import { MemoryTransport } from '../../../../support/log/writer-memory-transport.ts';
import { until } from '../../../../support/until.ts';

const NODES = TEST_NODES.map(({ nodeId }) => nodeId) as [NodeId, NodeId, NodeId, NodeId, NodeId, NodeId];
const open: { close(): void }[] = [];

afterEach(() => {
  for (const thing of open.splice(0).reverse()) thing.close();
});

interface Setting {
  readonly pgPages?: number;
  readonly lal?: number;
  readonly windowMs?: number;
}

type Links = { links?: StorageLinks; volumeName?: string };

async function cluster(setting: Setting = {}) {
  const transport = new MemoryTransport();
  open.push(transport);
  const common = {
    clients: transport.clients,
    random: nodeRandom,
    clock: nodeClock,
    timers: nodeTimers,
    logger: silentLogger,
  };
  const directory = await openDirectory({
    ...common,
    nodes: TEST_NODES,
    settings: { defaultPgPages: setting.pgPages ?? 64, lal: setting.lal ?? 10_000 },
  });
  open.push(directory);
  const linksOf = (computeId: string, clock: Clock = nodeClock): StorageLinks => {
    const links = new StorageLinks({
      clients: transport.clients,
      clusterId: directory.cluster.clusterId,
      computeId,
      computeUrl: `http://${computeId}`,
      clock,
      timers: nodeTimers,
    });
    open.push(links);
    return links;
  };
  const openWriter = async (
    computeId: string,
    options: Links & { clock?: Clock; commitTimeoutMs?: number; writerLimits?: Partial<WriterLimits> } = {},
  ): Promise<VolumeLog> => {
    const { clock = nodeClock, volumeName = 'main' } = options;
    const name =
      (await directory.lookup(volumeName)) ??
      (await directory.createVolume(volumeName, {
        ...(setting.windowMs === undefined ? {} : { windowMs: setting.windowMs }),
      }));
    const takenOver = await takeOverVolume({
      ...common,
      name,
      cluster: directory.cluster,
      computeId,
      force: true,
      crc32: nodeCrc32,
    });
    const volume = openWrittenLog({
      takenOver,
      cluster: () => directory.cluster,
      ...common,
      crc32: nodeCrc32,
      ...options,
      links: options.links ?? linksOf(computeId, clock),
      clock,
    });
    open.push({ close: () => void volume.close() });
    return volume;
  };
  return { transport, openWriter, linksOf };
}

const page = (n: number) => n as PageNumber;

/** Returns an MTR of whole pages filled with `fillByte`. */
function fill(fillByte: number, ...pages: number[]): Mtr {
  return {
    changes: pages.map((n) => ({
      page: page(n),
      kind: 'image',
      body: new Uint8Array(4096).fill(fillByte),
    })),
  };
}

async function commit(volume: VolumeLog, mtr: Mtr): Promise<Lsn> {
  const { cpl } = volume.submit(mtr);
  await volume.whenDurable(cpl);
  return cpl;
}

async function readByte(volume: VolumeLog, at: Lsn, n: number): Promise<number | null> {
  const [version] = await volume.readPages(at, [page(n)]);
  return version!.lsn === 0 ? null : version!.data[17]!;
}

describe('an open volume', () => {
  it('packs the images of a bulk commit', async () => {
    const { transport, openWriter } = await cluster();
    const volume = await openWriter('c1');
    const pages = Array.from({ length: 20 }, (_, i) => i + 1);
    expect(await readByte(volume, await commit(volume, fill(7, ...pages)), 20)).toBe(7);
    const values = NODES.flatMap((node) => [...transport.cluster.disk(node).entries()]);
    const bytes = values.reduce((sum, [, value]) => sum + value.length, 0);
    expect(bytes).toBeLessThan(4 * pages.length * 4096);
  });

  it('ends the trace of a commit although a zone never acknowledges it', async () => {
    const { transport, openWriter } = await cluster();
    const volume = await openWriter('c1');
    for (const node of NODES.slice(4)) transport.cutOff(node);
    const traced = volume.trace!((volume.headLsn + 1) as Lsn);
    volume.submit(fill(1, 1));
    const { nodes } = (await traced.finish()).pgs[0]!;
    const silent = nodes.filter(({ acknowledgedMs }) => acknowledgedMs === null);
    expect(silent).toMatchObject(TEST_NODES.slice(4).map(({ nodeId, az }) => ({ nodeId, az })));
  });

  it('commits, and reads every page as of every LSN, over a reopening too', async () => {
    const { openWriter } = await cluster();
    const first = await openWriter('c1');
    expect(await readByte(first, first.vdl, 1)).toBeNull();
    const at1 = await commit(first, fill(1, 1, 2));
    const at2 = await commit(first, fill(2, 2, 3));
    const seen = async (volume: VolumeLog, at: Lsn) => {
      const versions = await volume.readPages(at, [3, 1, 2, 4].map(page));
      return versions.map(({ lsn, data }) => (lsn === 0 ? null : data[17]));
    };
    expect(await seen(first, at1)).toEqual([null, 1, 1, null]);
    expect(await seen(first, at2)).toEqual([2, 1, 2, null]);
    await first.close();

    const second = await openWriter('c1');
    expect(second.headLsn).toBe(second.vdl);
    expect(second.vdl).toBeGreaterThan(at2);
    expect(await seen(second, second.vdl)).toEqual([2, 1, 2, null]);
    expect(await seen(second, at1)).toEqual([null, 1, 1, null]);
    await commit(second, fill(3, 1));
    expect(await seen(second, second.vdl)).toEqual([2, 3, 2, null]);
    expect(await seen(second, at2)).toEqual([2, 1, 2, null]);
  });

  it('shares its process’s streams with others, and with its own successor', async () => {
    const { openWriter, linksOf } = await cluster();
    const links = linksOf('c1');
    const main = await openWriter('c1', { links });
    const other = await openWriter('c1', { links, volumeName: 'other' });
    for (let n = 1; n <= 20; n++) {
      await Promise.all([commit(main, fill(n, 1)), commit(other, fill(100 + n, 1))]);
    }
    expect([await readByte(main, main.vdl, 1), await readByte(other, other.vdl, 1)]).toEqual([20, 120]);
    await until(() => main.status().hasReadLease && other.status().hasReadLease);

    const again = await openWriter('c1', { links });
    await expect(main.confirmReadable()).rejects.toMatchObject({ code: 'DEPOSED' });
    await commit(again, fill(50, 1));
    expect(await readByte(again, again.vdl, 1)).toBe(50);
    await commit(other, fill(130, 1));
    await other.confirmReadable();
  });

  it('grows under load with tiny protection groups', async () => {
    const { openWriter } = await cluster({ pgPages: 2 });
    const volume = await openWriter('c1');
    const waits: Promise<void>[] = [];
    for (let n = 1; n <= 40; n++) {
      await volume.whenWritable(5_000);
      const { cpl } = volume.submit(fill(n, n, Math.max(1, n - 5)));
      waits.push(volume.whenDurable(cpl));
      if (n % 7 === 0) await new Promise((resolve) => setImmediate(resolve));
    }
    await Promise.all(waits);
    expect(volume.status().pgCount).toBeGreaterThanOrEqual(20);
    const pages = Array.from({ length: 45 }, (_, i) => page(i + 1));
    const versions = await volume.readPages(volume.vdl, pages);
    const bytes = versions.map(({ lsn, data }) => (lsn === 0 ? null : data[17]));
    expect(bytes.slice(0, 35)).toEqual(Array.from({ length: 35 }, (_, i) => i + 6));
    expect(bytes.slice(40)).toEqual([null, null, null, null, null]);
  });

  it('reports VDL to its listeners, and the nodes’ state in its status', async () => {
    const { openWriter } = await cluster();
    const volume = await openWriter('c1');
    const heard: number[] = [];
    volume.onVdl((vdl) => heard.push(vdl));
    const cpl = await commit(volume, fill(1, 1));
    expect(heard.at(-1)).toBe(cpl);
    await until(() => volume.status().nodes.every(({ scls }) => scls[0]?.scl === cpl));
    const status = volume.status();
    expect(status).toMatchObject({ name: 'main', vdl: cpl, vcl: cpl, headLsn: cpl, pgCount: 1 });
    expect(
      status.nodes.map(({ nodeId, az, connected, lagRecords }) => [nodeId, az, connected, lagRecords]),
    ).toEqual(NODES.map((nodeId) => [nodeId, nodeId.slice(0, 3), true, 0]));
  });

  it('raises the GC horizon as the window advances, and storage frees what lies below it', async () => {
    const { openWriter } = await cluster({ windowMs: 1_000 });
    const volume = await openWriter('c1');
    const early = await commit(volume, fill(1, 1));
    for (let n = 2; n < 40; n++) {
      await commit(volume, fill(n, 1));
      volume.reportReadPoint(volume.vdl);
      await new Promise((resolve) => setTimeout(resolve, 100));
    }
    await until(() => volume.status().floor > early);
    expect(await readByte(volume, volume.vdl, 1)).toBe(39);
    await expect(
      (async () => {
        for (;;) {
          await volume.readPages(early, [page(1)]);
          await new Promise((resolve) => setTimeout(resolve, 50));
        }
      })(),
    ).rejects.toMatchObject({ code: 'GONE' });
  }, 20_000);
});

describe('storage nodes that fail', () => {
  it('two of six have no effect, and catch up when they return', async () => {
    const { transport, openWriter } = await cluster();
    const volume = await openWriter('c1');
    await commit(volume, fill(1, 1));
    transport.crash(NODES[1]);
    transport.cutOff(NODES[4]);
    for (let n = 2; n < 30; n++) await commit(volume, fill(n, 1, n));
    expect(await readByte(volume, volume.vdl, 1)).toBe(29);
    transport.bringBack(NODES[1]);
    transport.bringBack(NODES[4]);
    await until(() => volume.status().nodes.every(({ scls }) => scls[0]?.scl === volume.headLsn));
    expect(volume.status().nodes.every(({ lagRecords }) => lagRecords === 0)).toBe(true);
  });

  it('one that is down lags by all that it has missed, and is not up to date after a reopening', async () => {
    const { transport, openWriter } = await cluster();
    const volume = await openWriter('c1');
    const lagOf = (log: typeof volume) =>
      log.status().nodes.find(({ nodeId }) => nodeId === NODES[1])?.lagRecords;
    const seen = await commit(volume, fill(1, 1));
    await until(() => lagOf(volume) === 0);
    transport.crash(NODES[1]);
    for (let n = 2; n < 30; n++) await commit(volume, fill(n, 1, n));
    expect(lagOf(volume)).toBe(volume.headLsn - seen);
    await volume.close();
    const reopened = await openWriter('c2');
    expect(lagOf(reopened)).toBeGreaterThan(0);
    transport.bringBack(NODES[1]);
    await until(() => lagOf(reopened) === 0);
  });

  it('with three of six gone commits end unknown, reads go on, and all goes on when one is back', async () => {
    const { transport, openWriter } = await cluster();
    const volume = await openWriter('c1', { commitTimeoutMs: 400, writerLimits: { stallMs: 300 } });
    await commit(volume, fill(1, 1));
    for (const node of [NODES[0], NODES[2], NODES[4]]) transport.crash(node);
    const { cpl } = volume.submit(fill(2, 1));
    await expect(volume.whenDurable(cpl)).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' });
    expect(volume.writable).toBe(false);
    await expect(volume.whenWritable(100)).rejects.toMatchObject({ code: 'NO_QUORUM' });
    await volume.confirmReadable();
    expect(await readByte(volume, volume.vdl, 1)).toBe(1);
    transport.bringBack(NODES[2]);
    await volume.whenWritable(5_000);
    await volume.whenDurable(cpl);
    expect(await readByte(volume, volume.vdl, 1)).toBe(2);
    await commit(volume, fill(3, 1));
  });

  it.each([0, 2, 3])('limits the wait of a large commit if %i are gone and the rest stall', async (gone) => {
    const timeoutMs = 600_000;
    let aheadMs = 0;
    const now = () => ({ ...nodeClock.now(), monotonicMs: nodeClock.now().monotonicMs + aheadMs });
    const { transport, openWriter } = await cluster();
    const volume = await openWriter('c1', { commitTimeoutMs: timeoutMs, clock: { ...nodeClock, now } });
    await commit(volume, fill(1, 1));
    await until(() => volume.status().nodes.every(({ connected }) => connected));
    const send = transport.cluster.send.bind(transport.cluster);
    transport.cluster.send = (node, method, ...rest) =>
      (method === 'append' ? undefined : send(node, method, ...rest)) as never;
    const parts = Readable.from([fill(2, 1, 2).changes]);
    const { cpl } = await volume.submitLarge({ count: 2, highestPage: 2, parts });
    for (const node of NODES.slice(0, gone)) transport.crash(node);
    let outcome = 'pending';
    volume.whenDurable(cpl).catch(({ code }) => {
      outcome = code;
    });
    // The log's next tick is due before this timer, and records the VCL.
    await sleep(150);
    const outcomeAfter = async (timeouts: number): Promise<string> => {
      aheadMs = timeouts * timeoutMs;
      await until(() => !volume.writable);
      // The tick that ends this wait also ends the commit's, if that is overdue.
      await volume.whenWritable(0).catch(() => undefined);
      return outcome;
    };
    expect(await outcomeAfter(5)).toBe(gone < 3 ? 'pending' : 'OUTCOME_UNKNOWN');
    expect(await outcomeAfter(6)).toBe('OUTCOME_UNKNOWN');
    void volume.close();
    await turn();
    aheadMs += 2 * timeoutMs;
    await volume.close();
  });

  it('gives up a large commit whose last records full disks refuse', async () => {
    const { transport, openWriter } = await cluster();
    const volume = await openWriter('c1', { commitTimeoutMs: 500 });
    const refusal = { code: 'DISK_FULL', message: 'full', promised: null };
    const send = transport.cluster.send.bind(transport.cluster);
    const refused = { scl: 0, incarnation: '', refusal, hydrated: false, configVersion: 0 };
    transport.cluster.send = (node, method, body, onReply) => {
      if (method !== 'append') return send(node, method, body, onReply);
      setImmediate(() => onReply({ ...body, ...refused } as never));
      return 0;
    };
    const deposed = new Promise((resolve) => volume.onDeposed(resolve));
    const parts = Readable.from([fill(2, 1, 2).changes]);
    const { cpl } = await volume.submitLarge({ count: 2, highestPage: 2, parts });
    await expect(volume.whenDurable(cpl)).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' });
    expect(await deposed).toMatchObject({ why: 'large-commit' });
  });

  it('with four of six gone no strong read is served', async () => {
    const { transport, openWriter } = await cluster();
    const volume = await openWriter('c1');
    await commit(volume, fill(1, 1));
    await until(() => volume.status().hasReadLease);
    for (const node of NODES.slice(0, 4)) transport.cutOff(node);
    await until(() => !volume.status().hasReadLease);
    let isConfirmed = false;
    const confirmed = volume.confirmReadable().then(() => {
      isConfirmed = true;
    });
    await new Promise((resolve) => setTimeout(resolve, 300));
    expect(isConfirmed).toBe(false);
    transport.bringBack(NODES[0]);
    await confirmed;
  });
});

describe('the read lease', () => {
  it('comes with the heartbeats and makes strong reads free of round trips', async () => {
    const { openWriter } = await cluster();
    const volume = await openWriter('c1');
    // A round trip would need a turn of the event loop.
    const confirmAtOnce = () =>
      Promise.race([
        volume.confirmReadable().then(() => true),
        new Promise((done) => setImmediate(done, false)),
      ]);
    await until(() => volume.status().hasReadLease);
    await expect.poll(confirmAtOnce).toBe(true);
  });

  it('is not used while the clocks diverge: reads are confirmed by a round then', async () => {
    const { openWriter } = await cluster();
    let jumpMicros = 0;
    const clock: Clock = {
      now: () => {
        // This wall clock runs too fast.
        const { monotonicMs, wallMicros } = nodeClock.now();
        return { monotonicMs, wallMicros: wallMicros + jumpMicros };
      },
      uptimeMs: nodeClock.uptimeMs,
    };
    const volume = await openWriter('c1', { clock });
    await until(() => volume.status().hasReadLease);
    jumpMicros = 10_000_000;
    expect(volume.status().hasReadLease).toBe(false);
    await volume.confirmReadable();
  });

  it('if released at close, lets the next writer open without waiting for it to expire', async () => {
    const { openWriter, transport } = await cluster();
    const first = await openWriter('c1');
    await commit(first, fill(1, 1));
    await until(() => first.status().hasReadLease);
    // From here on no lease runs out at the storage nodes.
    transport.stopTime();
    await first.close();
    await commit(await openWriter('c2'), fill(2, 1));
  });

  it('if not released, delays the next writer until no read can be served under it', async () => {
    const { openWriter } = await cluster();
    const first = await openWriter('c1');
    await commit(first, fill(1, 1));
    await until(() => first.status().hasReadLease);
    const opened = openWriter('c2');
    let servedUntil = 0;
    let isOpen = false;
    void opened.then(() => {
      isOpen = true;
    });
    while (!isOpen) {
      if (first.status().hasReadLease) servedUntil = performance.now();
      await new Promise((resolve) => setTimeout(resolve, 1));
    }
    expect(first.status().hasReadLease).toBe(false);
    expect(servedUntil).toBeGreaterThan(0);
    await expect(first.confirmReadable()).rejects.toMatchObject({ code: 'DEPOSED' });
  });
});

describe('a writer that lost its epoch', () => {
  it('detects that, rejects pending requests, and serves nothing more', async () => {
    const { openWriter } = await cluster();
    const old = await openWriter('c1');
    const kept = await commit(old, fill(1, 1));
    const reasons: Error[] = [];
    old.onDeposed((reason) => reasons.push(reason));
    const current = await openWriter('c2');
    const attempt = (async () => {
      const { cpl } = old.submit(fill(2, 1));
      await old.whenDurable(cpl);
    })();
    await expect(attempt).rejects.toMatchObject({ code: 'DEPOSED' });
    await until(() => reasons.length > 0);
    expect(reasons).toMatchObject([{ code: 'DEPOSED' }]);
    expect(old.writable).toBe(false);
    expect(() => old.submit(fill(3, 1))).toThrow(expect.objectContaining({ code: 'DEPOSED' }));
    await expect(old.whenWritable(1_000)).rejects.toMatchObject({ code: 'DEPOSED' });
    await expect(old.confirmReadable()).rejects.toMatchObject({ code: 'DEPOSED' });
    await expect(old.readPages(kept, [page(1)])).rejects.toMatchObject({ code: 'DEPOSED' });
    expect(await readByte(current, current.vdl, 1)).toBe(1);
    await commit(current, fill(4, 1));
    expect(await readByte(current, current.vdl, 1)).toBe(4);
  });
});

describe('closing', () => {
  it('waits for submitted MTRs, and then accepts no more', async () => {
    const { openWriter } = await cluster();
    const volume = await openWriter('c1');
    const { cpl } = volume.submit(fill(1, 1));
    const durable = volume.whenDurable(cpl);
    await volume.close();
    await durable;
    expect(volume.vdl).toBe(cpl);
    expect(() => volume.submit(fill(2, 1))).toThrow(expect.objectContaining({ code: 'UNAVAILABLE' }));
    await expect(volume.confirmReadable()).rejects.toMatchObject({ code: 'UNAVAILABLE' });
    await volume.close();
  });
});
