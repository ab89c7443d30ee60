/** Tests which records wait while a storage node is congested, and in which order they continue. */
import { describe, expect, it } from 'vitest';
import { KIB, MIB } from '../../../../src/base/limits.ts';
import type { VolumeId } from '../../../../src/log/lsn.ts';
import { FairIntake } from '../../../../storage-node/driver/fair-intake.ts';

/** The node is congested while it has no room, and each delivery takes one unit of room. */
function node(room: number) {
  const state = { room, delivered: [] as string[] };
  const intake = new FairIntake(() => state.room <= 0);
  const offer = (name: string, sizeBytes: number): void =>
    intake.offer(name.charAt(0) as VolumeId, sizeBytes, () => {
      state.room -= 1;
      state.delivered.push(name);
    });
  const makeRoom = (more: number): string[] => {
    state.room = more;
    state.delivered = [];
    intake.release();
    return state.delivered;
  };
  return { state, offer, makeRoom };
}

describe('the fair intake', () => {
  it('delays nothing while the node has room', () => {
    const { state, offer } = node(10);
    for (const name of ['a1', 'a2', 'b1']) offer(name, MIB);
    expect(state.delivered).toEqual(['a1', 'a2', 'b1']);
  });

  it("lets small commits pass another volume's flood", () => {
    const { state, offer } = node(1);
    for (const name of ['a1', 'a2', 'a3']) offer(name, MIB);
    for (const name of ['b1', 'b2']) offer(name, KIB);
    expect(state.delivered).toEqual(['a1', 'b1', 'b2']);
  });

  it('stops a flood of small boxcars, and keeps the order within its volume', () => {
    const { state, offer, makeRoom } = node(0);
    for (const name of ['a1', 'a2', 'a3']) offer(name, 200 * KIB);
    offer('a4', 1);
    expect(state.delivered).toEqual(['a1', 'a2']);
    expect(makeRoom(10)).toEqual(['a3', 'a4']);
  });

  it('lets the waiting volumes take turns, only as far as there is room', () => {
    const { offer, makeRoom } = node(0);
    for (const name of ['a1', 'a2', 'a3', 'b1', 'b2']) offer(name, MIB);
    expect(makeRoom(0)).toEqual([]);
    expect(makeRoom(3)).toEqual(['a1', 'b1', 'a2']);
    expect(makeRoom(3)).toEqual(['b2', 'a3']);
  });

  it('renews the allowance whenever the node makes progress', () => {
    const { state, offer, makeRoom } = node(0);
    for (const name of ['a1', 'a2']) offer(name, MIB);
    offer('b1', 400 * KIB);
    makeRoom(1);
    offer('b2', 400 * KIB);
    expect(state.delivered).toEqual(['a1', 'b2']);
  });

  it('holds no more than 32 MiB', () => {
    const { state, offer } = node(0);
    for (let i = 1; i <= 34; i += 1) offer(`a${i}`, MIB);
    expect(state.delivered).toEqual(['a1', 'a2']);
  });
});
