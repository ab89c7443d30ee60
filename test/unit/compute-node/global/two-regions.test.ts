/** Two regions over real storage-node cores in memory, for the rules that the simulator does not reach. */
import { afterEach, describe, expect, it, vi } from 'vitest';
import { NodeBulkLoader } from '../../../../compute-node/bulk-load/bulk-loader.ts';
import { openDirectory } from '../../../../compute-node/cluster/io/directory.ts';
import { StorageLinks } from '../../../../compute-node/cluster/io/storage-links.ts';
import { GlobalDatabases } from '../../../../compute-node/global/global-databases.ts';
import { type GlobalContext, NO_REGIONS } from '../../../../compute-node/global/link/context.ts';
import { headState } from '../../../../compute-node/global/link/history.ts';
import type { Question, Regions, View } from '../../../../compute-node/global/link/messages.ts';
import { type GlobalState, globalStateOf } from '../../../../compute-node/global/link/state.ts';
import { modeOf, VolumeModes } from '../../../../compute-node/volumes/modes.ts';
import { OpenVolumes } from '../../../../compute-node/volumes/open.ts';
import { pointOf } from '../../../../compute-node/volumes/timelines/retained-state.ts';
import { nodeClock } from '../../../../src/adapters/clock.ts';
import { nodeCrc32 } from '../../../../src/adapters/crc32.ts';
import { silentLogger } from '../../../../src/adapters/logger.ts';
import { nodeRandom } from '../../../../src/adapters/random.ts';
import { nodeTimers } from '../../../../src/adapters/timers.ts';
import { TidemarkError } from '../../../../src/base/errors.ts';
import { PAGE_SIZE_BYTES } from '../../../../src/base/limits.ts';
import { toLsn, toPageNumber } from '../../../../src/log/lsn.ts';
import { MemoryEngine } from '../../../support/memory-engine.ts';
import { TEST_NODES } from '../../../support/storage-cluster.ts';
import { MemoryTransport } from '../../../support/writer-memory-transport.ts';

const common = {
  clock: nodeClock,
  timers: nodeTimers,
  random: nodeRandom,
  logger: silentLogger,
  crc32: nodeCrc32,
};
const UNOBSERVED = { onProgress: () => {}, signal: new AbortController().signal };
const PATIENTLY = { timeout: 60_000, interval: 10 };
const closing: (() => Promise<void>)[] = [];

afterEach(async () => {
  await Promise.all(closing.splice(0).map((close) => close()));
});

async function region(own: string, peer: string, other: () => GlobalDatabases, lal: number) {
  const transport = new MemoryTransport();
  const { clients } = transport;
  const settings = { defaultPgPages: 100, lal };
  const directory = await openDirectory({ ...common, clients, nodes: TEST_NODES, settings });
  const { clusterId } = directory.cluster;
  const parts = { ...common, clients, directory, computeId: own, commitTimeoutMs: 60_000 };
  const links = new StorageLinks({ ...parts, clusterId, computeUrl: 'http://here' });
  const unused = (): Promise<never> => Promise.reject(new Error('not used'));
  const volumes = new OpenVolumes({
    ...parts,
    links,
    maxOpenVolumes: 10,
    engines: {
      whenReady: async () => {},
      open: async (opening, _onEnded, onMode) => {
        const { mode } = await directory.settings.read((await opening).volume);
        if (mode !== undefined) onMode?.(mode);
        return new MemoryEngine();
      },
      openPast: unused,
      openReplica: unused,
    },
  });
  const regions: Regions = {
    ...NO_REGIONS,
    own,
    peers: [peer],
    call: (name, request) => other().respond(name, request),
    upload: (_region, name, frames) => other().receiveCopy(name, frames),
  };
  const nothing = async (): Promise<void> => {};
  const context = {
    ...{ ...parts, links, volumes, regions, followSettings: nothing, clearAway: nothing },
    modes: new VolumeModes({ ...parts, volumes }),
    bulkLoader: new NodeBulkLoader({ ...parts, giveUp: nothing }),
    isFailingOver: () => false,
  };
  const global = new GlobalDatabases(context as unknown as GlobalContext);
  closing.push(async () => {
    global.close();
    await volumes.close();
    links.close();
    directory.close();
    transport.close();
  });
  await directory.createVolume('main', { foreignKeys: own === 'eu' });
  const open = () => volumes.get('main');
  const state = async () => globalStateOf((await open()).mode) as GlobalState;
  return { directory, volumes, global, regions, open, state };
}

type Region = Awaited<ReturnType<typeof region>>;

async function twoRegions(secondLal = 1_000) {
  const us: Region = await region('us', 'eu', (): GlobalDatabases => eu.global, 1_000);
  const eu: Region = await region('eu', 'us', (): GlobalDatabases => us.global, secondLal);
  await write(us, 1, 0);
  const add = (maxLagMs: number | null = null) => us.global.add('main', { to: 'eu', maxLagMs }, UNOBSERVED);
  /** Sends a request to `us` as if `eu` had this view. */
  const ask = async (question: Question, fields: Partial<View> = {}) => {
    const settings = { foreignKeys: false, concurrentTransactions: false };
    const view = { ...(await eu.state()), lsn: toLsn(1), position: null, settings, ...fields };
    return us.global.respond('main', { to: 'us', view, question });
  };
  return { us, eu, add, ask };
}

/** Fills a page with `byte`. Zeros in page 1 mean that the database has no pages. */
async function write({ open }: Region, page: number, byte: number): Promise<void> {
  const { log } = await open();
  const body = new Uint8Array(PAGE_SIZE_BYTES).fill(byte);
  await log.whenDurable(log.submit({ changes: [{ page: toPageNumber(page), kind: 'image', body }] }).cpl);
}

async function read({ open }: Region, page: number): Promise<number | undefined> {
  const { log } = await open();
  return (await log.readPages(log.vdl, [toPageNumber(page)]))[0]?.data[0];
}

describe('the first copy', () => {
  it("replaces an unused volume, and has the settings and the pages beyond the database's end", async () => {
    const { us, eu, add } = await twoRegions();
    await write(us, 9, 7);
    await add();
    expect(await read(eu, 9)).toBe(7);
    expect((await eu.directory.settings.read((await eu.open()).log.volume)).foreignKeys).toBe(false);
  });

  it('does not replace a volume whose first write arrives while it is being frozen', async () => {
    const { eu, add } = await twoRegions();
    (await eu.open()).engine.drain = () => write(eu, 2, 5);
    await expect(add()).rejects.toMatchObject({ code: 'VOLUME_EXISTS' });
    expect([await read(eu, 2), modeOf(await eu.open()).kind]).toEqual([5, 'writable']);
  });

  it('is refused by a cluster with another LSN allocation limit', async () => {
    const { add } = await twoRegions(2_000);
    await expect(add()).rejects.toMatchObject({ code: 'UNSUPPORTED' });
  });
});

describe('a pair of regions', () => {
  it('finds a page that differs, from either region', async () => {
    const { us, eu, add } = await twoRegions();
    await write(us, 9, 7);
    const { upload } = us.regions;
    us.regions.upload = (to, name, frames) =>
      upload(
        to,
        name,
        (async function* () {
          for await (const frame of frames) {
            if (frame.kind === 'pages') frame.bytes[frame.bytes.length - 1] = 8;
            yield frame;
          }
        })(),
      );
    await add();
    for (const { global } of [us, eu])
      expect(await global.verify('main', UNOBSERVED)).toMatchObject({ differingPages: 1, examples: [9] });
  });

  it('thaws after a refused switchover, and never uses its number again', async () => {
    const { us, eu, add } = await twoRegions();
    await add();
    const { call } = eu.regions;
    // The log of the frozen volume does not arrive.
    eu.regions.call = async (...args) => {
      const reply = await call(...args);
      if (args[1].question.kind !== 'pull' || reply.view?.phase !== 'offering') return reply;
      throw new TidemarkError('UNAVAILABLE', 'lost');
    };
    await write(us, 2, 1);
    await vi.waitUntil(async () => (await read(eu, 2)) === 1, PATIENTLY);
    await expect(us.global.switchover('main', 'eu')).rejects.toThrow(/refused the switchover/);
    expect([await us.state(), await eu.state()]).toMatchObject([
      { phase: 'primary', number: 1, lastOffer: 2 },
      { phase: 'secondary', number: 1, lastOffer: 2 },
    ]);
    await eu.global.promote('main', { allowDataLoss: true, force: false, keyGap: 0 });
    expect(await eu.state()).toMatchObject({ phase: 'primary', number: 3 });
  });

  it('switches over to a region that has not yet heard of a promotion', async () => {
    const { us, eu, add } = await twoRegions();
    await add();
    const calls = [us.regions.call, eu.regions.call] as const;
    for (const { regions } of [us, eu])
      regions.call = () => Promise.reject(new TidemarkError('UNAVAILABLE', 'cut'));
    await eu.global.promote('main', { allowDataLoss: true, force: false, keyGap: 0 });
    [us.regions.call, eu.regions.call] = calls;
    await us.global.switchover('main', 'us');
    expect(await us.state()).toMatchObject({ phase: 'primary', number: 3 });
  });

  it('ignores the requests of another pair', async () => {
    const { us, add, ask } = await twoRegions();
    await add();
    await ask({ kind: 'detach' }, { pair: 'another' });
    expect(await us.state()).toMatchObject({ phase: 'primary' });
  });

  it('sends no view from a compute node that cannot confirm its epoch', async () => {
    const { us, add, ask } = await twoRegions();
    await add();
    (await us.open()).log.confirmReadable = () => Promise.reject(new TidemarkError('NO_QUORUM', 'cut off'));
    await expect(ask({ kind: 'exchange' })).rejects.toMatchObject({ code: 'NO_QUORUM' });
  });

  it('sends no log after a state that the primary region never had', async () => {
    const { us, add, ask } = await twoRegions();
    await add();
    const { log } = await us.open();
    const { lsn, micros } = headState(log.past.manifest, log.vdl);
    await write(us, 2, 1);
    expect((await ask({ kind: 'pull', after: { lsn, micros } })).gone).toBeNull();
    expect((await ask({ kind: 'pull', after: { lsn, micros: micros + 1 } })).gone).toMatch(/never had/);
  });

  it('keeps a demoted region frozen, with its data, if it does not have the fork', async () => {
    const { us, add, ask } = await twoRegions();
    await add();
    await write(us, 2, 1);
    const fork = { lsn: toLsn(1), micros: 1 };
    await ask({ kind: 'exchange' }, { phase: 'primary', number: 2, promotion: { fork, start: fork } });
    const isSettled = ({ stale, phase }: GlobalState): boolean => stale !== null || phase === 'secondary';
    await vi.waitUntil(() => us.state().then(isSettled, () => false), PATIENTLY);
    expect([(await us.state()).phase, await read(us, 2)]).toEqual(['demoted', 1]);
  });

  it('does not repeat a backtrack if another run was opened while the process stalled', async () => {
    const { us, eu, add } = await twoRegions();
    await add();
    await write(us, 2, 1);
    const { log } = await us.open();
    const target = pointOf(log, log.vdl);
    await write(us, 2, 2);
    await vi.waitUntil(async () => (await read(eu, 2)) === 2, PATIENTLY);
    const rewind = eu.volumes.rewindInAnyMode.bind(eu.volumes);
    const shown = new Promise((resolve) => {
      eu.volumes.rewindInAnyMode = async (named, to, reason) => {
        eu.global.stop();
        // Meanwhile the copy is detached, reopened and written to.
        const mode = modeOf(await eu.open());
        await new VolumeModes({ ...common, ...eu }).swap(named, mode, {
          kind: 'writable',
          manager: null,
          features: {},
        });
        await eu.volumes.reopen(await eu.open(), reason);
        await write(eu, 2, 3);
        const rewound = await rewind(named, to, reason);
        resolve(read(eu, 2));
        return rewound;
      };
    });
    await us.volumes.rewind(
      await us.volumes.lookup('main'),
      target,
      new TidemarkError('DEPOSED', 'backtracked'),
    );
    expect(await shown).toBe(3);
  });

  it('needs force for a promotion before the limit is known to be armed', async () => {
    const { us, eu, add } = await twoRegions();
    // The secondary region never answers as one that follows.
    us.regions.call = async (name, request) => {
      const reply = await eu.global.respond(name, request);
      return { ...reply, view: reply.view && { ...reply.view, position: null } };
    };
    add(1_000).catch(() => null);
    await vi.waitUntil(() => eu.state().catch(() => null), PATIENTLY);
    await expect(eu.global.promote('main', { allowDataLoss: true, force: false, keyGap: 0 })).rejects.toThrow(
      /may not enforce/,
    );
  });
});
