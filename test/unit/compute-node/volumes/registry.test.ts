import { describe, expect, it } from 'vitest';
import type { Engine } from '../../../../compute-node/engine/api.ts';
import type { AdministeredLog } from '../../../../compute-node/log/volume-log.ts';
import {
  type OpenedPast,
  type OpenedVolume,
  VolumeRegistry,
} from '../../../../compute-node/volumes/registry.ts';
import { silentLogger } from '../../../../src/adapters/logger.ts';
import { TidemarkError } from '../../../../src/base/errors.ts';

interface Opening {
  readonly name: string;
  readonly onEnded: (reason: Error) => void;
  readonly closed: string[];
}

function registryOf(openings: Opening[], maxOpenVolumes = 10): VolumeRegistry {
  return new VolumeRegistry({
    maxOpenVolumes,
    logger: silentLogger,
    open: async (name, onEnded) => {
      const closed: string[] = [];
      openings.push({ name, onEnded, closed });
      const engine = {
        status: () => ({ connections: 0, transfers: name === 'exported' ? 1 : 0 }),
        close: async () => void closed.push('engine'),
      };
      const log = { close: async () => void closed.push('log') };
      return {
        name,
        engine: engine as unknown as Engine,
        log: log as unknown as AdministeredLog,
      } satisfies OpenedVolume;
    },
  });
}

describe('the volumes open on a compute node', () => {
  it('opens a volume once for all callers', async () => {
    const openings: Opening[] = [];
    const registry = registryOf(openings);
    const [one, two] = await Promise.all([registry.get('main'), registry.get('main')]);
    expect(one).toBe(two);
    expect(openings.length).toBe(1);
  });

  it.each(['DEPOSED', 'UNAVAILABLE'] as const)('reopens it after its engine ended with %s', async (code) => {
    const openings: Opening[] = [];
    const registry = registryOf(openings);
    const first = await registry.get('main');
    openings[0]?.onEnded(new TidemarkError(code, 'over'));
    const second = await registry.get('main');
    expect(second).not.toBe(first);
    expect(openings[0]?.closed).toEqual(['engine', 'log']);
    // A duplicate or late notification does not affect the next engine.
    openings[0]?.onEnded(new TidemarkError(code, 'over'));
    expect(await registry.get('main')).toBe(second);
  });

  it('reopens it when its engine ended before it was fully open', async () => {
    const openings: Opening[] = [];
    const registry = registryOf(openings);
    const opening = registry.get('main');
    while (openings.length === 0) await Promise.resolve();
    openings[0]?.onEnded(new TidemarkError('UNAVAILABLE', 'broke at once'));
    const first = await opening;
    expect(await registry.get('main')).not.toBe(first);
  });

  it('closes the least recently used idle volume to make room', async () => {
    const openings: Opening[] = [];
    const registry = registryOf(openings, 2);
    await registry.get('a');
    await registry.get('b');
    await registry.get('a');
    await registry.get('c');
    expect(openings.map(({ closed }) => closed.length)).toEqual([0, 2, 0]);
  });

  it('closes the volumes that a command has visited before an older one that clients keep using', async () => {
    const openings: Opening[] = [];
    const registry = registryOf(openings, 4);
    const busy = await registry.get('busy');
    for (let n = 1; n <= 20; n++) {
      await registry.get(`visited-${n}`);
      if (n % 3 === 0) registry.noteUse(busy.log);
    }
    const open = openings.filter(({ closed }) => closed.length === 0).map(({ name }) => name);
    expect(open).toEqual(['busy', 'visited-18', 'visited-19', 'visited-20']);
  });

  it('does not close a volume that is being exported or imported', async () => {
    const openings: Opening[] = [];
    const registry = registryOf(openings, 2);
    await registry.get('exported');
    await registry.get('a');
    await registry.get('b');
    expect(openings.map(({ closed }) => closed.length)).toEqual([0, 2, 0]);
  });

  it('counts points in time together with volumes, and closes the longest idle of either', async () => {
    const openings: Opening[] = [];
    const registry = registryOf(openings, 2);
    const closed: string[] = [];
    const open = (name: string) => async () => pastOf(name, closed);
    await registry.get('a');
    const first = await registry.holdPast('v@1', open('v@1'));
    await registry.get('b');
    expect(openings[0]?.closed).toEqual(['engine', 'log']);
    // An entry is idle only after it is released.
    first.release();
    await registry.get('c');
    expect(closed).toEqual(['v@1']);
    const held = await registry.holdPast('v@2', open('v@2'));
    await registry.holdPast('v@3', open('v@3'));
    await expect(registry.get('d')).rejects.toMatchObject({ code: 'OVERLOADED' });
    held.release();
    held.release();
    await registry.get('d');
    expect(closed).toEqual(['v@1', 'v@2']);
    expect(registry.opened().map(({ name }) => name)).toEqual(['d']);
    expect(registry.openPointsInTime().map(({ name }) => name)).toEqual(['v@3']);
  });

  it('closes a point in time at its last release if all its uses were brief', async () => {
    const registry = registryOf([]);
    const hold = (key: string, isBrief: boolean) =>
      registry.holdPast(key, async () => pastOf(key, []), isBrief);
    const [first, second] = [await hold('v@1', true), await hold('v@1', true)];
    for (const isBrief of [false, true]) (await hold('v@2', isBrief)).release();
    first.release();
    expect(registry.openPointsInTime()).toHaveLength(2);
    second.release();
    expect(registry.openPointsInTime().map(({ name }) => name)).toEqual(['v@2']);
  });

  it('opens a point in time once for all callers, and again after a failure', async () => {
    const registry = registryOf([]);
    let openings = 0;
    const open = async () => {
      openings += 1;
      if (openings === 1) throw new TidemarkError('NO_QUORUM', 'not now');
      return pastOf('v@1', []);
    };
    await expect(registry.holdPast('v@1', open)).rejects.toMatchObject({ code: 'NO_QUORUM' });
    const [one, two] = await Promise.all([registry.holdPast('v@1', open), registry.holdPast('v@1', open)]);
    expect(one.past).toBe(two.past);
    expect(openings).toBe(2);
  });

  it('closes points in time that were idle for a while, and those of one volume on demand', async () => {
    const registry = registryOf([]);
    const closed: string[] = [];
    const over = new TidemarkError('VOLUME_DROPPED', 'it was dropped');
    const hold = (name: string) => registry.holdPast(name, async () => pastOf(name, closed));
    const [a, b] = [await hold('v@1'), await hold('v@2')];
    await hold('w@1');
    a.release();
    registry.closeIdlePointsInTime();
    b.release();
    (await hold('v@2')).release();
    registry.closeIdlePointsInTime();
    await Promise.resolve();
    expect(closed).toEqual(['v@1']);
    await registry.endPointsInTime('v@', over);
    expect(closed).toEqual(['v@1', 'v@2']);
    await registry.endPointsInTime('w@', over);
    expect(closed).toEqual(['v@1', 'v@2', 'w@1']);
  });
});

function pastOf(name: string, closed: string[]): OpenedPast {
  const engine = {
    status: () => ({ connections: 0, transfers: 0 }),
    close: async () => void closed.push(name),
  };
  return {
    name,
    engine: engine as unknown as Engine,
    log: { close: async () => {} } as unknown as AdministeredLog,
  };
}

describe('volumes that are closed although they have connections', () => {
  function connected(canReopen: (name: string) => boolean) {
    const closed: string[] = [];
    const registry = new VolumeRegistry({
      maxOpenVolumes: 3,
      logger: silentLogger,
      canReopen: ({ name }) => canReopen(name),
      open: async (name) => {
        const engine = {
          isAtRest: !name.startsWith('busy'),
          status: () => ({ connections: name === 'unused' ? 0 : 1, transfers: 0, statements: 0 }),
          close: async (reason?: TidemarkError) => void closed.push(`${name} ${reason?.code}`),
        };
        return { name, engine, log: { close: async () => undefined } } as unknown as OpenedVolume;
      },
    });
    return { registry, closed };
  }

  it('are those whose connections are all idle, after those without any', async () => {
    const { registry, closed } = connected(() => true);
    for (const name of ['busy', 'idle', 'unused', 'busy 2', 'busy 3']) await registry.get(name);
    expect(closed).toEqual(['unused undefined', 'idle DEPOSED']);
    await expect(registry.get('next')).rejects.toMatchObject({ code: 'OVERLOADED' });
  });

  it('are not those that an operation is going to write to', async () => {
    const { registry } = connected(() => true);
    await registry.get('merged into');
    registry.idleSince(0, 0);
    expect(await registry.keepOpen('merged into', async () => registry.idleSince(10, 20))).toEqual([]);
    expect(registry.idleSince(10, 20)).toEqual(['merged into']);
  });

  it('are never those that could not be opened again, or that a caller has just asked for', async () => {
    const { registry, closed } = connected((name) => name !== 'without quorum');
    for (const name of ['without quorum', 'idle', 'wanted']) await registry.get(name);
    registry.idleSince(0, 0);
    await registry.get('wanted');
    expect(registry.idleSince(10, 20)).toEqual(['idle']);
    await registry.get('next');
    expect(closed).toEqual(['idle DEPOSED']);
  });
});

describe('thousands of open volumes', () => {
  async function crowded(connections: number) {
    const counts = { looks: 0, releases: 0 };
    const open = async (name: string) => {
      const status = () => {
        counts.looks += 1;
        return { connections, transfers: 0 };
      };
      const close = async (mayKeepLeases: boolean) => {
        if (!mayKeepLeases) counts.releases += 1;
      };
      const engine = { status, isAtRest: true, close: async () => {} };
      return { name, engine, log: { volume: name, close } } as unknown as OpenedVolume;
    };
    const registry = new VolumeRegistry({ maxOpenVolumes: 2_000, logger: silentLogger, open });
    for (let i = 0; i < 2_000; i += 1) await registry.get(`v${i}`);
    return { registry, counts, open };
  }

  it.each([0, 1])(
    'with %d connections each make room without a search, by their last statement',
    async (connections) => {
      const { registry, counts } = await crowded(connections);
      const [first, second] = registry.opened() as [OpenedVolume, OpenedVolume];
      registry.noteUse(first.log);
      await registry.get('new');
      expect([first, second].map(({ log }) => registry.withId(log.volume))).toEqual([first, null]);
      expect(registry.names().slice(0, 3)).toEqual(['new', 'v0', 'v1999']);
      expect(registry.counts).toEqual({ volumes: 2_000, pointsInTime: 0 });
      expect(counts.looks).toBeLessThanOrEqual(64);
    },
  );

  it('close a dispensable replica in spite of its idle connections', async () => {
    const { registry, open } = await crowded(1);
    for (const key of ['asleep', 'awake']) (await registry.holdPast(key, () => open(key))).release();
    for (let i = 0; i < 2; i += 1) registry.closeIdlePointsInTime(({ name }) => name === 'asleep');
    expect(registry.openPointsInTime().map(({ name }) => name)).toEqual(['awake']);
  });

  it('release a bounded number of leases when the node stops', async () => {
    const { registry, counts } = await crowded(0);
    await registry.close();
    expect(counts.releases).toBe(1_024);
  });
});
