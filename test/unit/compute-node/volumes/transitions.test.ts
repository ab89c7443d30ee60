/**
 * Every pair of transitions, in virtual time. The volumes, modes, failovers and storage-node cores are real.
 * The engines and the link between the two compute nodes are doubles.
 */
import { afterAll, afterEach, beforeAll, describe, expect, it, vi } from 'vitest';
import { openDirectory, type VolumeDirectory } from '../../../../compute-node/cluster/io/directory.ts';
import { pause } from '../../../../compute-node/cluster/io/pause.ts';
import { StorageLinks } from '../../../../compute-node/cluster/io/storage-links.ts';
import type { Engine } from '../../../../compute-node/engine/api.ts';
import { volumeDropped } from '../../../../compute-node/log/write/writer-errors.ts';
import { pointOf } from '../../../../compute-node/timelines/retained-state.ts';
import { rewind } from '../../../../compute-node/timelines/rewind.ts';
import type { SlotGuard } from '../../../../compute-node/volumes/guard.ts';
import { VolumeModes } from '../../../../compute-node/volumes/modes.ts';
import { OpenVolumes } from '../../../../compute-node/volumes/open.ts';
import type { OpenedVolume } from '../../../../compute-node/volumes/registry.ts';
import {
  PlannedFailovers,
  type PlannedFailoversOptions,
} from '../../../../compute-node/volumes/routing/planned-failovers.ts';
import { nextPrimaryIn, type Transition } from '../../../../compute-node/volumes/transitions.ts';
import { nodeClock } from '../../../../src/adapters/clock.ts';
import { nodeCrc32 } from '../../../../src/adapters/crc32.ts';
import { silentLogger } from '../../../../src/adapters/logger.ts';
import { nodeTimers } from '../../../../src/adapters/timers.ts';
import { Deposed } from '../../../../src/base/deposed.ts';
import { isTidemarkError } from '../../../../src/base/errors.ts';
import type { PageNumber } from '../../../../src/log/lsn.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { TEST_NODES } from '../../../support/storage/storage-cluster.ts';
import { MemoryTransport } from '../../../support/log/writer-memory-transport.ts';
import { closeVolume } from '../../../support/compute/close-volume.ts';

/** A drain, the close of an engine and the commit of a mode each take this long. */
const STEP_MS = 20;
const REASON = new Deposed('closed', 'closed by the test');
const WRITABLE = { kind: 'writable', manager: null, features: {} } as const;
const [A, B] = [
  { computeId: 'a', url: 'http://a' },
  { computeId: 'b', url: 'http://b' },
];
const common = { clock: nodeClock, timers: nodeTimers, random: new SeededRandom(1), logger: silentLogger };
const step = (): Promise<void> => pause(nodeTimers, STEP_MS);

let transport: MemoryTransport;
let directory: VolumeDirectory;
let a: OpenVolumes;
let b: OpenVolumes;
let modes: VolumeModes;
let failovers: PlannedFailovers;
let volumeCount = 0;
/** The starts and ends of the transitions on node A, such as '+mode' and '-mode'. */
let events: string[] = [];
const links: StorageLinks[] = [];

/** Advances virtual time until `work` has ended. */
async function settled<T>(work: Promise<T>): Promise<T> {
  let isOver = false;
  void Promise.allSettled([work]).then(() => {
    isOver = true;
  });
  for (let passedMs = 0; !isOver; passedMs += 5) {
    if (passedMs > 30_000) throw new Error(`deadlock after ${events.join(' ')}`);
    await vi.advanceTimersByTimeAsync(5);
  }
  return work;
}

class RecordingVolumes extends OpenVolumes {
  override transition<T>(name: string, by: Transition, work: (guard: SlotGuard) => Promise<T>): Promise<T> {
    return super.transition(name, by, (guard) => {
      events.push(`+${by}`);
      return work(guard).finally(() => events.push(`-${by}`));
    });
  }
}

function computeNode(Volumes: typeof OpenVolumes, { computeId, url }: typeof A): OpenVolumes {
  const { clients } = transport;
  const { clusterId } = directory.cluster;
  const own = new StorageLinks({ ...common, clients, clusterId, computeId, computeUrl: url });
  links.push(own);
  const unused = (): Promise<never> => Promise.reject(new Error('not used'));
  return new Volumes({
    ...common,
    computeId,
    directory,
    clients,
    links: own,
    engines: {
      whenReady: async () => {},
      open: async (opening, onEnded, onMode) => {
        const log = await opening;
        log.onDeposed(onEnded);
        const { mode } = await directory.settings.read(log.volume);
        if (mode !== undefined) onMode?.(mode);
        return { drain: step, close: step } as unknown as Engine;
      },
      openPast: unused,
      openReplica: unused,
    },
    commitTimeoutMs: 5_000,
    maxOpenVolumes: 10,
    crc32: nodeCrc32,
  });
}

beforeAll(async () => {
  vi.useFakeTimers();
  transport = new MemoryTransport();
  const settings = { defaultPgPages: 100, lal: 1_000 };
  directory = await settled(
    openDirectory({ ...common, clients: transport.clients, nodes: TEST_NODES, settings }),
  );
  const swapMode = directory.settings.swapMode.bind(directory.settings);
  directory.settings.swapMode = (...args) => step().then(() => swapMode(...args));
  a = computeNode(RecordingVolumes, A);
  b = computeNode(OpenVolumes, B);
  modes = new VolumeModes({ ...common, directory, volumes: a });
  const take = (name: string, from: string) => {
    const hasBegun = b.takeFrom(name, from);
    const isOver = hasBegun.then(({ opening }) => opening);
    isOver.catch(() => undefined);
    return { hasBegun, isOver };
  };
  failovers = new PlannedFailovers({
    ...common,
    incarnation: A.computeId,
    volumes: a,
    computeNodes: { others: async () => [{ incarnation: B.computeId, url: B.url }] },
    peers: { to: async () => ({ take }) },
  } as unknown as PlannedFailoversOptions);
});

afterEach(() =>
  settled(Promise.all([a, b].flatMap((node) => node.names().map((one) => closeVolume(node, one, REASON))))),
);

afterAll(async () => {
  await settled(Promise.all([a.close(), b.close()]));
  for (const one of links) one.close();
  directory.close();
  transport.close();
  vi.useRealTimers();
});

async function write({ log }: OpenedVolume, byte: number): Promise<void> {
  const body = new Uint8Array(4096).fill(byte);
  await log.whenDurable(log.submit({ changes: [{ page: 1 as PageNumber, kind: 'image', body }] }).cpl);
}

/** Opens a new volume on node A, and returns it with a function that starts each transition of it. */
async function newVolume() {
  const name = `volume-${++volumeCount}`;
  const named = await settled(directory.createVolume(name));
  const opened = await settled(a.get(name));
  await settled(write(opened, 7));
  const { log } = opened;
  const transitions: Record<Transition, () => Promise<unknown>> = {
    failover: () => failovers.move(name, null),
    mode: () => modes.change(opened, WRITABLE),
    backtrack: () => rewind({ directory, volumes: a }, named, pointOf(log, log.vdl), REASON),
    adopt: () => a.adopt(named, REASON),
    update: () => modes.update(opened, { features: { a: 1 } }),
    close: () => a.end(named, REASON),
    // This is only the close. The name stays, so that every pair can be checked for lost data.
    drop: () => a.end(named, volumeDropped(name)),
  };
  const start = async (by: Transition): Promise<string> => {
    try {
      await transitions[by]();
      return 'ok';
    } catch (error) {
      if (!isTidemarkError(error)) throw error;
      return error.code;
    }
  };
  events = [];
  return { name, opened, start };
}

const holdersOf = (name: string): string =>
  [a, b].flatMap((node, index) => (node.stateOf(name).kind === 'closed' ? [] : 'AB'[index])).join('') || '-';

const ALL: readonly Transition[] = ['failover', 'mode', 'backtrack', 'adopt', 'update', 'close', 'drop'];
/**
 * A row is the running transition, and a column the one that arrives, in the order of ALL. A cell says whether
 * that one waits or passes, how it ends, and on which node the volume is open after both. An adoption and the next
 * primary of a failover race for the epoch, so the volume is then open on B or nowhere ('?').
 */
// biome-ignore format: a table
const PAIRS: Record<Transition, readonly string[]> = {
  failover:  ['waits VOLUME_HELD B', 'waits DEPOSED B',  'waits VOLUME_HELD B', 'passes ok ?', 'passes ok B',      'passes ok B', 'passes ok B'],
  mode:      ['waits ok B',          'waits DEPOSED A',  'waits ok A',          'waits ok A',  'waits DEPOSED A',  'passes ok A', 'passes ok A'],
  backtrack: ['waits ok B',          'waits DEPOSED A',  'waits ok A',          'waits ok A',  'waits DEPOSED A',  'passes ok -', 'passes ok -'],
  adopt:     ['waits ok B',          'waits DEPOSED A',  'waits ok A',          'waits ok A',  'waits DEPOSED A',  'passes ok -', 'passes ok -'],
  update:    ['passes ok B',         'waits DEPOSED A',  'waits ok A',          'waits ok A',  'waits DEPOSED A',  'passes ok -', 'passes ok -'],
  close:     ['passes ok B',         'passes DEPOSED -', 'passes ok A',         'passes ok A', 'passes DEPOSED -', 'passes ok -', 'passes ok -'],
  drop:      ['passes ok B',         'passes DEPOSED -', 'passes ok A',         'passes ok A', 'passes DEPOSED -', 'passes ok -', 'passes ok -'],
};

describe.each(ALL)('during the transition %s', (first) => {
  it.each(ALL.map((second, column) => [second, PAIRS[first][column]] as const))(
    '%s %s',
    async (second, cell) => {
      const { name, start } = await newVolume();
      const running = start(first);
      await vi.advanceTimersByTimeAsync(STEP_MS / 4);
      expect(events).toEqual([`+${first}`]);
      const [firstEnd, secondEnd] = await settled(Promise.all([running, start(second)]));
      const order = events[1] === `+${second}` ? 'passes' : 'waits';
      const holders = cell?.endsWith('?') ? holdersOf(name).replace(/^[B-]$/, '?') : holdersOf(name);
      expect([firstEnd, `${order} ${secondEnd} ${holders}`]).toEqual(['ok', cell]);
      // The volume has kept its commit, and accepts another.
      const opened = await settled((holdersOf(name) === 'B' ? b : a).get(name));
      const [page] = await settled(opened.log.readPages(opened.log.vdl, [1 as PageNumber]));
      expect(page?.data[100]).toBe(7);
      await settled(write(opened, 8));
    },
  );
});

describe('transitions', () => {
  it('refuse a failover to the primary itself, and say that it is the primary', async () => {
    const { name } = await newVolume();
    await expect(settled(failovers.move(name, A.computeId))).rejects.toThrow(/'a' is already the primary/);
    expect(holdersOf(name)).toBe('A');
  });

  it('start in the order of their arrival, although a failover could pass the update', async () => {
    const { start } = await newVolume();
    await settled(Promise.all([start('update'), start('mode'), start('failover')]));
    expect(events).toEqual(['+update', '-update', '+mode', '-mode', '+failover', '-failover']);
  });

  it('let an update pass a change of mode that waits for a failover, which drains that update', async () => {
    const { opened, start } = await newVolume();
    opened.engine.drain = async () => expect(await start('update')).toBe('ok');
    expect(await settled(Promise.all([start('failover'), start('mode')]))).toEqual(['ok', 'DEPOSED']);
    expect(events).toEqual(['+failover', '+update', '-update', '-failover', '+mode', '-mode']);
  });

  it('keep a request from taking the volume back during a failover, and name the next primary', async () => {
    const { name, opened, start } = await newVolume();
    const moving = start('failover');
    await vi.advanceTimersByTimeAsync(1.5 * STEP_MS);
    expect(a.stateOf(name)).toEqual({ kind: 'changing', by: 'failover', volume: null, next: B });
    expect(nextPrimaryIn(a.stateOf(name), A)).toEqual(B);
    await expect(settled(a.get(opened.name))).rejects.toMatchObject({ code: 'VOLUME_HELD' });
    expect([await moving, holdersOf(name), nextPrimaryIn(a.stateOf(name), A)]).toEqual(['ok', 'B', null]);
  });

  it.each(['mode', 'adopt'] as const)('keep other nodes from taking the volume during %s', async (by) => {
    const { name, start } = await newVolume();
    expect(nextPrimaryIn(a.stateOf(name), A)).toBe(null);
    const changing = start(by);
    while (a.stateOf(name).volume !== null) await vi.advanceTimersByTimeAsync(1);
    expect(nextPrimaryIn(a.stateOf(name), A)).toBe(A);
    await settled(changing);
  });

  it.each(['the same', 'another'])(
    'stay the primary however long they take to open %s volume',
    async (which) => {
      const { name } = await newVolume();
      const next = await settled(
        which === 'another' ? directory.createVolume(`${name}-next`) : a.lookup(name),
      );
      const outcomes: unknown[] = [];
      const beforeOpening = async () => {
        await pause(nodeTimers, 5_000);
        for (const one of [name, next.name]) outcomes.push(await b.get(one).catch(({ code }) => code));
      };
      await settled(a.adopt({ ...next, name }, REASON, { beforeOpening }).then((opened) => write(opened, 8)));
      expect(outcomes).toEqual(['VOLUME_HELD', 'VOLUME_HELD']);
    },
  );

  it('leave the volume to other nodes after a reopening has failed', async () => {
    const { name } = await newVolume();
    const beforeOpening = () => Promise.reject(REASON);
    await expect(settled(a.adopt(await settled(a.lookup(name)), REASON, { beforeOpening }))).rejects.toBe(
      REASON,
    );
    await vi.advanceTimersByTimeAsync(2_000);
    await settled(write(await settled(b.get(name)), 8));
    expect(holdersOf(name)).toBe('B');
  });

  it('cannot use their guard after they have ended, or reopen a volume unless the table says so', async () => {
    const { name } = await newVolume();
    const guard = await a.transition(name, 'close', async (own) => own);
    expect(() => guard.close(REASON)).toThrow('has ended');
    const reopening = a.transition(name, 'update', (own) =>
      own.reopen(REASON, { find: () => a.lookup(name) }),
    );
    await expect(reopening).rejects.toThrow('must not reopen');
    expect(a.stateOf(name).kind).toBe('open');
  });
});
