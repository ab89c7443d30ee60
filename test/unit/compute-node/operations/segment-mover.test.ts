/** A drain continues with the other volumes when a volume is dropped at any of its steps. */
import { expect, test } from 'vitest';
import {
  type MembersAccess,
  type MembersReading,
  type MoveOptions,
  moveRegistersOff,
  moveSegments,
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
    volumes: ['dropped', 'kept'],
    access: async (name) => {
      if (name === 'kept') return kept;
      if (accessesLeft-- > 0) return dropped;
      throw new TidemarkError(code, `${name} failed`);
    },
    choose: async () => 'a3' as NodeId,
    clock: nodeClock,
    timers: nodeTimers,
    isAbandoned: () => false,
  };
}

async function movedVolumes(options: MoveOptions): Promise<string[]> {
  const moved: string[] = [];
  for await (const step of moveSegments(options)) if (step.phase === 'done') moved.push(step.volume);
  return moved;
}

test.each(['VOLUME_NOT_FOUND', 'VOLUME_DROPPED'] as const)('%s skips only that volume', async (code) => {
  for (const accessCount of [0, 1, 2]) expect(await movedVolumes(drain(code, accessCount))).toEqual(['kept']);

  const moved: string[] = [];
  for await (const name of moveRegistersOff(drain(code, 0))) moved.push(name);
  expect(moved).toEqual(['kept']);

  expect(await revertMoves(drain(code, 1, [{ pg: 0, from: MEMBERS, to: MOVED }]), LEAVING)).toBe(1);
});

test('any other permanent error ends the drain', async () => {
  await expect(movedVolumes(drain('CORRUPT', 1))).rejects.toMatchObject({ code: 'CORRUPT' });
});
