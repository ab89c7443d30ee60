/** Opening, closing and rewinding volumes over real storage-node cores, with doubles of the SQL engines. */
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { openDirectory, type VolumeDirectory } from '../../../../compute-node/cluster/io/directory.ts';
import { VolumeHeld } from '../../../../compute-node/cluster/io/primary-survey.ts';
import { StorageLinks } from '../../../../compute-node/cluster/io/storage-links.ts';
import type { Engine } from '../../../../compute-node/engine/api.ts';
import { takeOverVolume } from '../../../../compute-node/log/take-over/io/run.ts';
import type { VolumeLog } from '../../../../compute-node/log/volume-log.ts';
import { rewind } from '../../../../compute-node/timelines/rewind.ts';
import type { Engines } from '../../../../compute-node/volumes/engines.ts';
import { OpenVolumes, type OpenVolumesOptions } from '../../../../compute-node/volumes/open.ts';
import { MAX_RUNNING } from '../../../../compute-node/volumes/takeover-queue.ts';
import { nodeClock } from '../../../../src/adapters/clock.ts';
import { nodeCrc32 } from '../../../../src/adapters/crc32.ts';
import { silentLogger } from '../../../../src/adapters/logger.ts';
import { nodeRandom } from '../../../../src/adapters/random.ts';
import { nodeTimers } from '../../../../src/adapters/timers.ts';
import { TidemarkError } from '../../../../src/base/errors.ts';
import type { PageNumber } from '../../../../src/log/lsn.ts';
import { headRun } from '../../../../src/timeline/visibility.ts';
import { Openings } from '../../../../storage-node/core/api/openings.ts';
import { TEST_NODES } from '../../../support/storage/storage-cluster.ts';
import { MemoryTransport } from '../../../support/log/writer-memory-transport.ts';

const common = { clock: nodeClock, timers: nodeTimers, random: nodeRandom, logger: silentLogger };
const engine = {
  status: () => ({ connections: 0, transfers: 0 }),
  close: async () => {},
} as unknown as Engine;

let transport: MemoryTransport;
let directory: VolumeDirectory;
const closing: (() => unknown)[] = [];

beforeEach(async () => {
  transport = new MemoryTransport();
  const { clients } = transport;
  const settings = { defaultPgPages: 100, lal: 1_000 };
  directory = await openDirectory({ ...common, clients, nodes: TEST_NODES, settings });
  await directory.createVolume('main');
});

afterEach(async () => {
  for (const close of closing.splice(0).reverse()) await close();
  directory.close();
  transport.close();
});

function computeNode(
  computeId: string,
  engines: Partial<Engines> = {},
  more: Partial<OpenVolumesOptions> = {},
): OpenVolumes {
  const { clients } = transport;
  const { clusterId } = directory.cluster;
  const links = new StorageLinks({ ...common, clients, clusterId, computeId, computeUrl: 'http://here' });
  const volumes = new OpenVolumes({
    ...common,
    computeId,
    directory,
    clients,
    links,
    engines: {
      whenReady: async () => {},
      open: async (log) => {
        await log;
        return engine;
      },
      openPast: async () => engine,
      openReplica: async () => engine,
      ...engines,
    },
    commitTimeoutMs: 5_000,
    maxOpenVolumes: 10,
    crc32: nodeCrc32,
    ...more,
  });
  closing.push(async () => {
    await volumes.close();
    links.close();
  });
  return volumes;
}

const commit = async (log: VolumeLog): Promise<number> => {
  const body = new Uint8Array(4096).fill(1);
  const { cpl } = log.submit({ changes: [{ page: 1 as PageNumber, kind: 'image', body }] });
  await log.whenDurable(cpl);
  return cpl;
};

describe('open volumes', () => {
  it('wait for their turn to be opened, but do not delay a shutdown', async () => {
    let respond = (_: null): void => {};
    const response = new Promise<null>((resolve) => {
      respond = resolve;
    });
    const lookup = vi.spyOn(directory, 'lookup').mockReturnValue(response);
    const timers = { ...nodeTimers, after: () => ({ cancel: () => {} }) };
    const volumes = computeNode('c1', {}, { maxOpenVolumes: 1_000, timers });
    const codes = Array.from({ length: MAX_RUNNING + 1 }, (_, at) =>
      volumes.get(`v-${at}`).catch(({ code }: TidemarkError) => code),
    );
    await expect.poll(() => lookup.mock.calls.length).toBe(MAX_RUNNING);
    const closed = volumes.close();
    respond(null);
    await closed;
    expect((await Promise.all(codes)).slice(-2)).toEqual(['VOLUME_NOT_FOUND', 'UNAVAILABLE']);
  });

  it('are left to a successor that has fenced them and whose heartbeats have not arrived yet', async () => {
    // The storage nodes do not report the successor's takeover, as after their restart.
    const begin = vi.spyOn(Openings.prototype, 'begin').mockReturnValue();
    closing.push(() => begin.mockRestore());
    // With this clock the timeout outlasts the test, however busy this machine is.
    const clock = {
      ...nodeClock,
      now: () => ({ ...nodeClock.now(), monotonicMs: nodeClock.now().monotonicMs / 50 }),
    };
    const open: Engines['open'] = async (opening, onEnded) => {
      (await opening).onDeposed(onEnded as (reason: Error) => void);
      return engine;
    };
    const first = computeNode('c1', { open }, { clock });
    await first.get('main');
    let again: Promise<unknown> = Promise.resolve();
    const takeOver: OpenVolumesOptions['takeOver'] = async (options) => {
      const takenOver = await takeOverVolume({ ...options, force: true });
      await expect.poll(() => first.peek('main')).toBeNull();
      again = first.get('main').catch((error: unknown) => error);
      await new Promise((resolve) => setTimeout(resolve, 500));
      return takenOver;
    };
    const { log } = await computeNode('c2', {}, { takeOver }).get('main');
    await commit(log);
    expect(await again).toMatchObject({ code: 'VOLUME_HELD' });
  });

  it('are not left half open by an engine that fails to start, and the next request reopens them', async () => {
    const logs: VolumeLog[] = [];
    const volumes = computeNode('c1', {
      open: async (log) => {
        logs.push(await log);
        if (logs.length === 1) throw new TidemarkError('CORRUPT', 'no engine');
        return engine;
      },
    });
    await expect(volumes.get('main')).rejects.toMatchObject({ code: 'CORRUPT' });
    await expect(logs[0]?.whenWritable(10)).rejects.toMatchObject({ code: 'UNAVAILABLE' });
    expect(volumes.opened()).toEqual([]);
    await commit((await volumes.get('main')).log);
  });

  it("report a volume's primary, and leave the volume there", async () => {
    const [holding, other] = [computeNode('c1'), computeNode('c2')];
    const named = await holding.lookup('main');
    expect(await other.findPrimary(named)).toBe(null);
    await commit((await holding.get('main')).log);
    expect(await other.primaryElsewhere(named)).toMatchObject({ computeId: 'c1', url: 'http://here' });
    expect(await holding.primaryElsewhere(named)).toBe(null);
    await expect(other.get('main')).rejects.toMatchObject({ code: 'VOLUME_HELD' });
    await expect(other.get('nosuch')).rejects.toMatchObject({ code: 'VOLUME_NOT_FOUND' });
  });

  it('go on from an older point in place, in a run of their own', async () => {
    const volumes = computeNode('c1');
    const { log } = await volumes.get('main');
    const kept = await commit(log);
    const undone = await commit(log);
    const { id: run } = headRun(log.past.manifest.runs);
    const reason = new TidemarkError('BACKTRACKED', 'it went back');
    const { leftAtLsn } = await rewind(
      { directory, volumes },
      await volumes.lookup('main'),
      { run, lsn: log.vdl - 1 } as Parameters<typeof rewind>[2],
      reason,
    );
    expect(leftAtLsn).toBe(undone);
    const [reopened] = volumes.opened();
    expect(reopened?.log).not.toBe(log);
    expect(headRun(reopened!.log.past.manifest.runs).parent).toMatchObject({ run, lsn: kept });
  });

  it.each([
    ['succeed with a backtrack that was committed', true],
    ['report a backtrack that was not committed', false],
  ])('%s when another node took the volume', async (_, isCommitted) => {
    const reason = new TidemarkError('BACKTRACKED', 'it went back');
    const named = await computeNode('any').lookup('main');
    const takeOver: OpenVolumesOptions['takeOver'] = async (options) => {
      if (options.rewindTo == null) return takeOverVolume(options);
      if (isCommitted) await takeOverVolume(options);
      await commit((await computeNode('c2').adopt(named, reason)).log);
      throw new VolumeHeld('main', { computeId: 'c2', url: 'http://there', ageMs: 0 });
    };
    const volumes = computeNode('c1', {}, { takeOver });
    const { log } = await volumes.get('main');
    const target = { run: headRun(log.past.manifest.runs).id, lsn: await commit(log) };
    const undone = await commit(log);
    const outcome = await rewind({ directory, volumes }, named, target as never, reason).catch(
      ({ code }) => code,
    );
    expect(outcome).toEqual(isCommitted ? { leftAtLsn: undone } : 'VOLUME_HELD');
  });
});
