/** Volume modes over real storage-node cores, with SQLite in memory as the engine. */
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { openDirectory, type VolumeDirectory } from '../../../../compute-node/cluster/io/directory.ts';
import { StorageLinks } from '../../../../compute-node/cluster/io/storage-links.ts';
import type { BatchEvent, Engine, RunOptions } from '../../../../compute-node/engine/api.ts';
import type { VolumeLog } from '../../../../compute-node/log/volume-log.ts';
import { modeOf, type NextMode, VolumeModes } from '../../../../compute-node/volumes/modes.ts';
import { OpenVolumes } from '../../../../compute-node/volumes/open.ts';
import { cloneVolume } from '../../../../compute-node/timelines/clone.ts';
import type { ComputeContext } from '../../../../compute-node/timelines/context.ts';
import { Drops } from '../../../../compute-node/timelines/drops.ts';
import { ClonePins } from '../../../../compute-node/timelines/pins/clone-pins.ts';
import { PointInTimeResolver } from '../../../../compute-node/timelines/point-in-time-resolver.ts';
import { rewind } from '../../../../compute-node/timelines/rewind.ts';
import { nodeClock } from '../../../../src/adapters/clock.ts';
import { nodeCrc32 } from '../../../../src/adapters/crc32.ts';
import { silentLogger } from '../../../../src/adapters/logger.ts';
import { nodeRandom } from '../../../../src/adapters/random.ts';
import { nodeTimers } from '../../../../src/adapters/timers.ts';
import { TidemarkError } from '../../../../src/base/errors.ts';
import { type PageNumber, toLsn, toRunId, type VolumeId } from '../../../../src/log/lsn.ts';
import { DEFAULT_MODE, type ModeKind, STORED_DEFAULT_MODE } from '../../../../src/register/mode.ts';
import { continuesFrom } from '../../../../src/timeline/ancestry.ts';
import { MemoryEngine } from '../../../support/engine/memory-engine.ts';
import { TEST_NODES } from '../../../support/storage/storage-cluster.ts';
import { MemoryTransport } from '../../../support/log/writer-memory-transport.ts';

const common = { clock: nodeClock, timers: nodeTimers, random: nodeRandom, logger: silentLogger };
const manager = { role: 'is part of a test', nextStep: 'End the test.' };
const modeFor = (kind: ModeKind): NextMode => ({ kind, manager, features: { test: { list: [1, 'two'] } } });

let transport: MemoryTransport;
let directory: VolumeDirectory;
let id: VolumeId;
const closing: (() => unknown)[] = [];

beforeEach(async () => {
  transport = new MemoryTransport();
  const settings = { defaultPgPages: 100, lal: 1_000 };
  directory = await openDirectory({ ...common, clients: transport.clients, nodes: TEST_NODES, settings });
  id = (await directory.createVolume('main')).volume;
});

afterEach(async () => {
  for (const close of closing.splice(0).reverse()) await close();
  directory.close();
  transport.close();
});

/** `beforeRead` runs between a takeover and the reading of the mode. */
function computeNode(computeId: string, beforeRead = async (_log: VolumeLog): Promise<void> => {}) {
  const { clients } = transport;
  const { clusterId } = directory.cluster;
  const links = new StorageLinks({ ...common, clients, clusterId, computeId, computeUrl: 'http://here' });
  const unused = (): Promise<never> => Promise.reject(new Error('not used'));
  const volumes = new OpenVolumes({
    ...common,
    computeId,
    directory,
    clients,
    links,
    engines: {
      whenReady: async () => {},
      open: async (opening, _onEnded, onMode) => {
        const log = await opening;
        await beforeRead(log);
        const { mode } = await directory.settings.read(log.volume);
        if (mode !== undefined) onMode?.(mode);
        return new MemoryEngine();
      },
      openPast: unused,
      openReplica: unused,
    },
    commitTimeoutMs: 5_000,
    maxOpenVolumes: 10,
    crc32: nodeCrc32,
  });
  closing.push(async () => {
    await volumes.close();
    links.close();
  });
  const readMode = (volume: VolumeId) => directory.settings.readMode(volume);
  const context = {
    ...common,
    directory,
    clients,
    links,
    volumes,
    readMode,
    listeners: [],
  } as unknown as ComputeContext;
  return { volumes, context, modes: new VolumeModes(context) };
}

async function run(engine: Engine, sql: string, consistency: RunOptions['consistency'] = 'strong') {
  const connection = await engine.connect({ readonly: false });
  const events: BatchEvent[] = [];
  const statement = { sql, args: [], namedArgs: [], wantRows: true };
  await connection.run([{ statement, condition: null }], {
    consistency,
    onEvent: (e) => void events.push(e),
  });
  return events;
}

function submit(log: VolumeLog): Promise<void> {
  const body = new Uint8Array(4096).fill(1);
  return log.whenDurable(log.submit({ changes: [{ page: 1 as PageNumber, kind: 'image', body }] }).cpl);
}

describe('the mode of a volume', () => {
  it.each(['writable', 'frozen'] as const)(
    'does not count as changed if a rival has made it %s since',
    async (kind) => {
      const { volumes, modes } = computeNode('c1', async () => {
        const stored = await directory.settings.readMode(id);
        if (stored.kind === 'frozen')
          await directory.settings.swapMode(id, stored, { ...modeFor(kind), id: 'rival' });
      });
      await expect(modes.change(await volumes.get('main'), modeFor('frozen'))).rejects.toMatchObject({
        code: 'DEPOSED',
      });
      expect(modeOf(await volumes.get('main'))).toMatchObject({ kind, id: 'rival' });
    },
  );

  it('is stored with its features, survives other settings, and is not cloned', async () => {
    const { volumes, modes, context } = computeNode('c1');
    expect(modeOf(await volumes.get('main'))).toBe(DEFAULT_MODE);
    const opened = await modes.change(await volumes.get('main'), modeFor('following'));
    await directory.settings.change(id, { concurrentTransactions: true });
    expect(await directory.settings.readMode(id)).toEqual({ ...modeFor('following'), id: modeOf(opened).id });
    const options = {
      context,
      resolver: new PointInTimeResolver(context),
      pins: new ClonePins(context),
      giveUp: async () => {},
    };
    const clone = await cloneVolume(options, { name: 'main', pointInTime: null }, 'copy');
    expect(await directory.settings.readMode(clone.volume)).toEqual({
      ...STORED_DEFAULT_MODE,
      features: {
        origin: { inherited: { maxBytes: null, windowMs: expect.any(Number) } },
        createdAtMicros: expect.any(Number),
      },
    });
  });

  it.each(['secondary', 'following', 'frozen'] as const)('%s refuses every kind of write', async (kind) => {
    const { volumes, modes, context } = computeNode('c1');
    const { engine } = await modes.change(await volumes.get('main'), modeFor(kind));
    const start = { run: toRunId(0), lsn: toLsn(0) };
    for (const attempt of [
      () => engine.connectToMerge(),
      () => engine.connect({ readonly: false, isInternal: true }),
      () => engine.importDatabase(null as never),
      async () =>
        rewind(
          { directory, volumes },
          await volumes.lookup('main'),
          start,
          new TidemarkError('BACKTRACKED', ''),
        ),
      () => new Drops(context).drop('main', { force: true }),
    ])
      await expect(attempt()).rejects.toMatchObject({ code: 'WRONG_MODE', nextStep: 'End the test.' });
    expect(await engine.erasePages([9])).toBe(false);
    if (kind === 'frozen') return;
    expect((await run(engine, 'CREATE TABLE t(a)')).at(-1)).toMatchObject({
      error: { code: 'SQLITE_READONLY', message: expect.stringContaining('is part of a test') },
    });
  });

  it('keeps a managed volume from being dropped even while it is writable', async () => {
    const { volumes, modes, context } = computeNode('c1');
    const opened = await volumes.get('main');
    await modes.update(opened, { manager });
    expect(await volumes.get('main')).toBe(opened);
    await expect(new Drops(context).drop('main')).rejects.toMatchObject({ code: 'WRONG_MODE' });
    await modes.update(opened, { manager: null });
    await new Drops(context).drop('main');
  });

  it('frozen holds strong reads and writes until it changes, and serves snapshot reads', async () => {
    const { volumes, modes } = computeNode('c1');
    const frozen = await modes.change(await volumes.get('main'), modeFor('frozen'));
    let ended = 0;
    const held = [run(frozen.engine, 'SELECT 1'), run(frozen.engine, 'CREATE TABLE t(a)', 'snapshot')].map(
      (batch) => batch.catch(() => 'ended').finally(() => ended++),
    );
    expect(await run(frozen.engine, 'SELECT 1', 'snapshot')).toContainEqual({ kind: 'rows', rows: [[1n]] });
    await frozen.log.past.announce();
    expect(ended).toBe(0);
    await modes.change(frozen, modeFor('writable'));
    expect(await Promise.all(held)).toEqual(['ended', 'ended']);
  });

  it('changes through a takeover that fences the old writer', async () => {
    const { volumes, modes } = computeNode('c1');
    const before = await volumes.get('main');
    await submit(before.log);
    const { log } = await modes.change(before, modeFor('frozen'));
    expect(log.past.manifest.runs.map(({ lastLsn }) => lastLsn)).toEqual([1, null]);
  });

  it('leaves the volume to no other node between the close and the takeover', async () => {
    const { volumes } = computeNode('c1');
    const rival = computeNode('c2');
    await (await volumes.get('main')).log.past.announce();
    transport.stopTime();
    const find = async () => {
      await expect(rival.volumes.get('main')).rejects.toMatchObject({ code: 'VOLUME_HELD' });
      return volumes.lookup('main');
    };
    await volumes.transition('main', 'mode', (guard) =>
      guard.reopen(new TidemarkError('DEPOSED', ''), { find, force: true }),
    );
  });

  it('does not change if it must drain and a transaction stays open', async () => {
    const { volumes, modes } = computeNode('c1');
    const opened = await volumes.get('main');
    await run(opened.engine, 'BEGIN');
    const changing = modes.change(opened, modeFor('frozen'), { mustDrain: true });
    await expect(changing).rejects.toMatchObject({ code: 'IN_USE' });
    expect(await volumes.get('main')).toBe(opened);
    expect(await directory.settings.readMode(id)).toBe(DEFAULT_MODE);
  });

  it('changes only from the value that the primary confirmed', async () => {
    const { volumes, modes } = computeNode('c1');
    const opened = await volumes.get('main');
    await directory.settings.swapMode(id, DEFAULT_MODE, { ...modeFor('following'), id: 'other' });
    await expect(modes.change(opened, modeFor('frozen'))).rejects.toMatchObject({ code: 'DEPOSED' });
    const reopened = await volumes.get('main');
    expect(modeOf(reopened)).toMatchObject({ id: 'other', kind: 'following' });
    const both = [modes.update(reopened, { features: { a: 1 } }), modes.update(reopened, { features: {} })];
    expect((await Promise.allSettled(both)).map(({ status }) => status)).toEqual(['fulfilled', 'rejected']);
  });

  it('is not accepted by a primary that was deposed before it read it', async () => {
    const rival = computeNode('c2');
    const stalled = computeNode('c1', async () => {
      const opened = await rival.volumes.transition('main', 'mode', (guard) =>
        guard.reopen(new TidemarkError('DEPOSED', ''), {
          find: () => rival.volumes.lookup('main'),
          force: true,
        }),
      );
      await submit(opened.log);
      await rival.modes.change(opened, modeFor('frozen'));
    });
    await expect(stalled.volumes.get('main')).rejects.toMatchObject({ code: 'DEPOSED' });
  });

  describe('stops a backtrack on a node that has not seen the freeze', () => {
    const START = { run: toRunId(0), lsn: toLsn(0) };
    const REASON = new TidemarkError('BACKTRACKED', '');

    /** Another node takes the volume over, writes, freezes it and stops. */
    async function freezeElsewhere(): Promise<void> {
      const { volumes, modes } = computeNode('rival');
      const opened = await volumes.adopt(await volumes.lookup('main'), REASON);
      await submit(opened.log);
      await modes.change(opened, modeFor('frozen'));
      await volumes.close();
    }

    async function expectNotBacktracked(volumes: OpenVolumes): Promise<void> {
      const { log } = await volumes.get('main');
      expect(continuesFrom(log.past.manifest.runs, id, START)).toBe(false);
    }

    it('because the volume is closed there', async () => {
      const { volumes } = computeNode('c1');
      await freezeElsewhere();
      const backtrack = rewind({ directory, volumes }, await volumes.lookup('main'), START, REASON);
      await expect(backtrack).rejects.toMatchObject({ code: 'WRONG_MODE' });
      await expectNotBacktracked(volumes);
    });

    it('because it stalled after its checks', async () => {
      const { volumes } = computeNode('c1');
      const { engine } = await volumes.get('main');
      engine.close = freezeElsewhere;
      const backtrack = rewind({ directory, volumes }, await volumes.lookup('main'), START, REASON);
      await expect(backtrack).rejects.toMatchObject({ code: 'DEPOSED' });
      await expectNotBacktracked(volumes);
    });
  });

  it('does not make a committed backtrack fail when another node takes the volume before it is open', async () => {
    const reason = new TidemarkError('BACKTRACKED', '');
    const rival = computeNode('rival').volumes;
    let isBacktracking = false;
    const { volumes, modes } = computeNode('c1', async () => {
      if (isBacktracking) await submit((await rival.adopt(await rival.lookup('main'), reason)).log);
    });
    const { log } = await modes.change(await volumes.get('main'), modeFor('writable'));
    await submit(log);
    isBacktracking = true;
    const start = { run: toRunId(0), lsn: toLsn(0) };
    expect(await rewind({ directory, volumes }, await volumes.lookup('main'), start, reason)).toEqual({
      leftAtLsn: log.vdl,
    });
  });

  it('is reported to every watcher', async () => {
    const { volumes, modes } = computeNode('c1');
    const seen: string[] = [];
    for (const watcher of ['a', 'b'])
      volumes.watch({ needs: () => false, onMode: ({ mode }) => void seen.push(`${watcher} ${mode?.kind}`) });
    await modes.change(await volumes.get('main'), modeFor('secondary'));
    expect(seen).toEqual(['a secondary', 'b secondary']);
  });
});
