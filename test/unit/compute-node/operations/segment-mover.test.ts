/** Tests how planned moves are carried out, also on volumes that are dropped, fail, or have changed since the plan. */
import { expect, test, vi } from 'vitest';
import type { SegmentMove, VolumeMoves } from '../../../../compute-node/operations/move-facts.ts';
import {
  type MembersAccess,
  type MembersReading,
  type MoveOptions,
  moveVolumes,
} from '../../../../compute-node/operations/segment-mover.ts';
import { nodeClock } from '../../../../src/adapters/clock.ts';
import { nodeTimers } from '../../../../src/adapters/timers.ts';
import { type ErrorCode, TidemarkError } from '../../../../src/base/errors.ts';
import type { NodeId } from '../../../../src/log/lsn.ts';

const MOVE = { from: 'a1' as NodeId, to: 'a3' as NodeId, reason: 'drain', copies: 6 } as const;
const MEMBERS = ['a1', 'a2', 'b1', 'b2', 'c1', 'c2'];
const MOVED = ['a3', ...MEMBERS.slice(1)];

/** A volume whose membership changes complete at once. */
function volume(pending: readonly object[], members: readonly string[] = MEMBERS): MembersAccess {
  let changes = pending;
  let registers: readonly string[] = MEMBERS;
  return {
    read: async () =>
      ({
        pgs: [{ pg: 0, members }],
        changes,
        registers: { members: registers },
      }) as unknown as MembersReading,
    propose: async (_, proposed) => {
      members = proposed;
    },
    revert: async () => {
      changes = [];
    },
    moveRegisters: async (proposed) => {
      registers = proposed;
    },
  };
}

/** Returns options for two volumes, the first of which fails with `code` after `accessCount` accesses. */
function drain(code: ErrorCode, accessCount: number, changes: readonly object[] = []): MoveOptions {
  const [dropped, kept] = [volume(changes), volume(changes)];
  let accessesLeft = accessCount;
  return {
    visit: (name) => ({
      access: async () => {
        if (name === 'kept') return kept;
        if (accessesLeft-- > 0) return dropped;
        throw new TidemarkError(code, `${name} failed`);
      },
      end: async () => {},
    }),
    clock: nodeClock,
    timers: nodeTimers,
    isAbandoned: () => false,
  };
}

function planned(labels: readonly string[], action: SegmentMove['action'] = 'begin'): VolumeMoves[][] {
  const [segments, registers] = [[{ ...MOVE, action, pg: 0, bytes: 0 }], action === 'revert' ? null : MOVE];
  return [labels.map((label) => ({ label, volume: label, segments, registers }) as unknown as VolumeMoves)];
}

async function phases(options: MoveOptions, waves: VolumeMoves[][]): Promise<string[]> {
  const found: string[] = [];
  for await (const step of moveVolumes(options, waves))
    if (step.kind === 'moving') found.push(`${step.volume} ${step.phase}`);
  return found;
}

/** Returns the volumes whose segments and registers have moved. */
async function movedVolumes(options: MoveOptions, labels = ['dropped', 'kept']): Promise<string[]> {
  const moved: string[] = [];
  for await (const step of moveVolumes(options, planned(labels)))
    if (step.kind === 'registers') moved.push(step.volume);
  return moved;
}

test.each(['VOLUME_NOT_FOUND', 'VOLUME_DROPPED'] as const)('%s skips only that volume', async (code) => {
  for (const accessCount of [0, 1, 2, 3])
    expect(await movedVolumes(drain(code, accessCount))).toEqual(['kept']);
  const changing = drain(code, 1, [{ pg: 0, from: MEMBERS, to: MOVED }]);
  expect(await phases(changing, planned(['dropped', 'kept'], 'revert'))).toEqual([
    'kept ending',
    'kept reverted',
  ]);
});

test('waits for a primary that has not learned of the new storage node yet', async () => {
  const access = volume([]);
  vi.spyOn(access, 'propose').mockRejectedValueOnce(new TidemarkError('NODE_NOT_FOUND', 'a3 is unknown'));
  const visit = () => ({ access: async () => access, end: async () => {} });
  expect(await movedVolumes({ ...drain('CORRUPT', 0), visit }, ['kept'])).toEqual(['kept']);
});

test('visits fewer volumes at once in a slow cluster, and ends every visit, also after an error', async () => {
  const visiting = new Set<string>();
  let most = 0;
  const visit = (name: string) => {
    const access = volume([]);
    most = Math.max(most, visiting.add(name).size);
    return {
      access: async () => (name === 'bad' ? Promise.reject(new TidemarkError('CORRUPT', 'bad')) : access),
      end: async () => void visiting.delete(name),
    };
  };
  let [monotonicMs, stepMs] = [0, 1_000];
  const clock = {
    ...nodeClock,
    now: () => {
      monotonicMs += stepMs;
      return { monotonicMs, wallMicros: 0 };
    },
  };
  const options = { ...drain('CORRUPT', 0), visit, clock };
  await movedVolumes(options, ['a', 'b', 'c']);
  expect(most).toBe(1);
  stepMs = 0;
  const labels = Array.from({ length: 70 }, (_, i) => `v${i}`);
  expect((await movedVolumes(options, labels)).sort()).toEqual(labels.toSorted());
  await expect(movedVolumes(options, labels.with(5, 'bad'))).rejects.toMatchObject({ code: 'CORRUPT' });
  expect([most, visiting.size]).toEqual([32, 0]);
});

test("goes on after one volume's error if the caller takes it", async () => {
  const failed: string[] = [];
  const options = { ...drain('CORRUPT', 0), onFailure: (name: string) => void failed.push(name) };
  expect([await movedVolumes(options), failed]).toEqual([['kept'], ['dropped']]);
});

test('proposes no move whose target has become a member, and none again after a revert', async () => {
  const taken = volume([], MEMBERS.with(1, 'a3'));
  const reverted = { ...volume([]), propose: vi.fn(async () => {}) };
  const propose = vi.spyOn(taken, 'propose');
  for (const access of [taken, reverted]) {
    const visit = () => ({ access: async () => access, end: async () => {} });
    expect(await phases({ ...drain('CORRUPT', 0), visit }, planned(['v']))).not.toContain('v done');
  }
  expect([propose.mock.calls.length, reverted.propose.mock.calls.length]).toEqual([0, 1]);
});

test('leaves a move that outlasts its patience to the next plan, and goes on', async () => {
  const stuck = volume([{ pg: 0, from: MEMBERS, to: MOVED, phase: 'filling' }]);
  const next = volume([]);
  const visit = (name: string) => ({
    access: async () => (name === 'stuck' ? stuck : next),
    end: async () => {},
  });
  const waves = [...planned(['stuck'], 'finish'), ...planned(['next'])];
  const found = await phases({ ...drain('CORRUPT', 0), visit, patienceMs: 0 }, waves);
  expect(found).toContain('next proposing');
  expect(found).not.toContain('stuck done');
});

test('leaves the registers where they are if a segment has not moved', async () => {
  const reverted = { ...volume([]), propose: async () => {} };
  const visit = () => ({ access: async () => reverted, end: async () => {} });
  expect(await movedVolumes({ ...drain('CORRUPT', 0), visit }, ['v'])).toEqual([]);
});

test.each([
  [1_000, ['proposing', 'proposing', 'proposing', 'done', 'done', 'done']],
  [2 ** 30, ['proposing', 'done', 'proposing', 'done', 'proposing', 'done']],
])('moves small PGs together, and large ones in turn (%i bytes)', async (bytes, expected) => {
  const pgs = [0, 1, 2].map((pg) => ({ pg, members: MEMBERS as readonly string[] }));
  const access: MembersAccess = {
    ...volume([]),
    read: async () => structuredClone({ pgs, changes: [] }) as unknown as MembersReading,
    propose: async (pg, members) => void pgs.splice(pg, 1, { pg, members }),
  };
  const visit = () => ({ access: async () => access, end: async () => {} });
  const segments = pgs.map(({ pg }) => ({ ...MOVE, action: 'begin', pg, bytes }));
  const moves = { label: 'v', segments, registers: null } as unknown as VolumeMoves;
  expect(await phases({ ...drain('CORRUPT', 0), visit }, [[moves]])).toEqual(
    expected.map((phase) => `v ${phase}`),
  );
});

test('does not let a slow clone keep its parent waiting', async () => {
  const [clone, parent] = [volume([{ pg: 0, from: MEMBERS, to: MOVED, phase: 'filling' }]), volume([])];
  const visit = (name: string) => ({
    access: async () => (name === 'clone' ? clone : parent),
    end: async () => {},
  });
  let monotonicMs = 0;
  const now = () => {
    monotonicMs += 1_000;
    return { monotonicMs, wallMicros: 0 };
  };
  const options = {
    ...drain('CORRUPT', 0),
    visit,
    clock: { ...nodeClock, now },
    maxAtOnce: 1,
    patienceMs: 20_000,
  };
  const clones = planned(['clone'], 'finish')
    .flat()
    .map((one) => ({ ...one, ancestors: ['parent'] }));
  const found = await phases(options, [clones, ...planned(['parent'])]);
  expect(found.indexOf('parent proposing')).toBeGreaterThan(0);
  expect(found.indexOf('parent proposing')).toBeLessThan(found.lastIndexOf('clone filling'));
});
