/** Tests which volumes a drain visits, in which order, and how it copes with those that are dropped or fail. */
import { expect, test, vi } from 'vitest';
import { type ListedVolume, planMoves } from '../../../../compute-node/operations/move-plan.ts';
import {
  type MembersAccess,
  type MembersReading,
  type MoveOptions,
  moveVolumes,
  revertMoves,
} from '../../../../compute-node/operations/segment-mover.ts';
import { nodeClock } from '../../../../src/adapters/clock.ts';
import { nodeTimers } from '../../../../src/adapters/timers.ts';
import { type ErrorCode, TidemarkError } from '../../../../src/base/errors.ts';
import type { NodeId } from '../../../../src/log/lsn.ts';

const LEAVING = 'a1' as NodeId;
const MEMBERS = ['a1', 'a2', 'b1', 'b2', 'c1', 'c2'];
const MOVED = ['a3', ...MEMBERS.slice(1)];

/** A volume whose membership changes complete at once. */
function volume(changes: readonly object[]): MembersAccess {
  let members: readonly string[] = MEMBERS;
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
    revert: async () => undefined,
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
    leaving: LEAVING,
    visit: (name) => ({
      access: async () => {
        if (name === 'kept') return kept;
        if (accessesLeft-- > 0) return dropped;
        throw new TidemarkError(code, `${name} failed`);
      },
      end: async () => {},
    }),
    choose: async () => 'a3' as NodeId,
    clock: nodeClock,
    timers: nodeTimers,
    isAbandoned: () => false,
  };
}

/** Returns the volumes whose segments and registers have moved. */
async function movedVolumes(options: MoveOptions, labels = ['dropped', 'kept']): Promise<string[]> {
  const moved: string[] = [];
  const group = labels.map((label) => ({ label, segments: 1, hasRegisters: true }));
  for await (const step of moveVolumes(options, [group]))
    if (step.kind === 'registers') moved.push(step.volume);
  return moved;
}

test.each(['VOLUME_NOT_FOUND', 'VOLUME_DROPPED'] as const)('%s skips only that volume', async (code) => {
  for (const accessCount of [0, 1, 2, 3])
    expect(await movedVolumes(drain(code, accessCount))).toEqual(['kept']);
  const changing = drain(code, 1, [{ pg: 0, from: MEMBERS, to: MOVED }]);
  expect(await revertMoves(changing, ['dropped', 'kept'])).toBe(1);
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

test('plans clones before their parents, and leaves out only what is proven to be elsewhere', () => {
  const listed = (label: string, parent: string | null, members: string[] | null, registerMembers = MOVED) =>
    ({
      label,
      record: { volume: label, registerMembers },
      manifest: members && {
        pgs: [{ members, proposed: null }],
        runs: [{ parent: parent && { volume: parent } }],
      },
    }) as unknown as ListedVolume;
  const volumes = [
    listed('root', null, MEMBERS),
    listed('moved', 'root', MOVED),
    listed('grandchild', 'moved', MEMBERS),
    listed('unproven', null, null),
    listed('registers', null, MOVED, MEMBERS),
  ];
  expect(planMoves(volumes, LEAVING).map((group) => group.map(({ label }) => label))).toEqual([
    ['grandchild', 'unproven', 'registers'],
    ['root'],
  ]);
});
