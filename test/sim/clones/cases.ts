/**
 * Fixed cases of clone groups. In a race, one compute node stalls at each possible step while another one works, and
 * then either continues or dies. No clone may lose its pin, and nothing may be left once all volumes are dropped.
 */
import { deepEqual, equal, ok } from 'node:assert/strict';
import { readManifest, readRetention } from '../../../compute-node/cluster/io/volume-registers.ts';
import type { Clone } from '../../../compute-node/timelines/api.ts';
import { clonesOf, releaseAbandoned } from '../../../compute-node/timelines/pins/release.ts';
import { changeRetention, groupOf, type Pin, unpin } from '../../../compute-node/timelines/pins/pins.ts';
import type { TimelinesTuning } from '../../../compute-node/timelines/timelines.ts';
import { isTidemarkError } from '../../../src/base/errors.ts';
import type { VolumeId } from '../../../src/log/lsn.ts';
import { read, write } from '../../support/compute/lean-node.ts';
import { close, type LeanCluster, type LeanNode } from './cluster.ts';

export { withCluster as runCase } from './cluster.ts';

export const ALWAYS_SHARED: TimelinesTuning = {
  orphanAgeMs: 0,
  groupLimits: { minPins: 0, minSamePins: 0, clonesPerGroup: 3 },
};
/** Longer than a clone may take without checking that it has not been cleaned up. */
const STALL_MS = 510;
/** A register write goes to six nodes, so a node stalls before, in the middle of and after each one. */
const WRITES_PER_STEP = 3;

type Act = (node: LeanNode) => Promise<unknown>;
type Case = (cluster: LeanCluster) => Promise<void>;

export function clone({ timelines }: LeanNode, name: string, from = 'template'): Promise<Clone> {
  return timelines.clone({ name: from, pointInTime: null }, name);
}

export function drop({ timelines }: LeanNode, name: string): Promise<unknown> {
  return timelines.drop(name, { force: true });
}

export async function makeTemplate(node: LeanNode, clones: readonly string[] = []): Promise<void> {
  await node.context.directory.createVolume('template');
  await write(node, 'template', 1);
  for (const name of clones) await clone(node, name);
}

export async function pinsOf({ context, volumes }: LeanNode): Promise<readonly Pin[]> {
  return (await readRetention(context.directory.registers, await volumes.lookup('template'))).pins;
}

/** Checks that the branch points of every named volume and of its ancestors are pinned for them. */
export async function checkPinned({ context: { directory } }: LeanNode): Promise<void> {
  for (let child of await directory.list()) {
    for (;;) {
      const point = (await readManifest(directory.registers, child)).runs[0]?.parent;
      if (point == null) break;
      const parent = await directory.records.read(point.volume);
      ok(parent !== null, `the parent of ${child.name} is gone`);
      const { pins } = await readRetention(directory.registers, parent);
      const kept = pins.filter((pin) => pin.point.lsn === point.lsn).map((pin) => clonesOf(directory, pin));
      ok((await Promise.all(kept)).flat().includes(child.volume), `${child.name} has no pin`);
      child = parent;
    }
  }
}

async function checkNothingLeaks(node: LeanNode): Promise<void> {
  const { directory } = node.context;
  await node.timelines.sweep();
  for (const { name } of await directory.list()) if (name !== 'template') await drop(node, name);
  if ((await directory.lookup('template')) !== null) {
    deepEqual(await pinsOf(node), []);
    await drop(node, 'template');
  }
  await node.timelines.sweep();
  deepEqual(await directory.records.list(), []);
}

/** `refusals` are the error codes with which the stalled operation may end. */
function race(before: Act, stalled: Act, meanwhile: Act, refusals: readonly string[] = []): Case {
  return async (cluster) => {
    const node = await cluster.startNode(ALWAYS_SHARED);
    for (let allowed = 0, isCutShort = true; isCutShort; allowed += WRITES_PER_STEP) {
      const other = await cluster.startNode(ALWAYS_SHARED);
      for (const dies of [false, true]) {
        await before(node);
        other.gate.allowedWrites = allowed;
        const failure = stalled(other).then(
          () => null,
          (error: unknown) => error,
        );
        await cluster.pause(STALL_MS);
        isCutShort = other.gate.held.length > 0;
        await meanwhile(node);
        await checkPinned(node);
        if (dies) other.process.end();
        else {
          other.gate.open();
          const error = await failure;
          if (error !== null && !(isTidemarkError(error) && refusals.includes(error.code))) throw error;
          await checkPinned(node);
        }
        await checkNothingLeaks(node);
      }
    }
  };
}

function withClones(...names: readonly string[]): Act {
  return (node) => makeTemplate(node, names);
}

function alone(names: readonly string[], act: Act): Case {
  return async (cluster) => {
    const node = await cluster.startNode(ALWAYS_SHARED);
    await makeTemplate(node, names);
    await act(node);
    await checkPinned(node);
    await checkNothingLeaks(node);
  };
}

const cloneLate: Act = (node) => clone(node, 'late');
const dropFirst: Act = (node) => drop(node, 'first');
const sweepAndClone: Act = (node) => node.timelines.sweep().then(() => clone(node, 'other'));

export const CLONE_CASES = {
  'a join stalls while the last member leaves': race(withClones('first'), cloneLate, dropFirst),
  'the last member stalls in leaving while a clone joins': race(withClones('first'), dropFirst, cloneLate),
  'the last two members leave at once': race(withClones('first', 'second'), dropFirst, (node) =>
    drop(node, 'second'),
  ),
  'the creator of a group is taken for dead': race(withClones(), cloneLate, sweepAndClone, ['UNAVAILABLE']),
  'a joining clone is taken for dead': race(withClones('first'), cloneLate, sweepAndClone, ['UNAVAILABLE']),
  'a join stalls while the parent and the last member are dropped': race(
    withClones('first'),
    cloneLate,
    (node) => drop(node, 'template').then(() => dropFirst(node)),
    ['VOLUME_DROPPED'],
  ),
  'a join stalls while the earlier point that it shares expires': race(
    async (node) => {
      await makeTemplate(node);
      await close(node, 'template');
      await clone(node, 'first');
      await close(node, 'template');
      await read(node, 'template');
    },
    cloneLate,
    async (node) => {
      const { named, point } = await node.timelines.resolve('template', null);
      await changeRetention(node.context.directory.registers, named, (value) => ({
        ...value,
        floor: point.lsn,
      }));
      await dropFirst(node);
    },
  ),
  'dropped ancestors stay for a clone of a clone': alone(['first', 'second'], async (node) => {
    await clone(node, 'grandchild', 'first');
    for (const name of ['template', 'first', 'second']) await drop(node, name);
    await node.timelines.sweep();
    equal(await read(node, 'grandchild'), 1);
  }),
  'clones share a pin across openings, but not across a write or a backtrack': alone(
    ['first'],
    async (node) => {
      await close(node, 'template');
      const { from } = await clone(node, 'reopened');
      equal((await pinsOf(node)).length, 1);
      await write(node, 'template', 2);
      await clone(node, 'written');
      await node.timelines.backtrack('template', { kind: 'lsn', lsn: from.point.lsn });
      await clone(node, 'backtracked');
      for (const [name, byte] of Object.entries({ reopened: 1, written: 2, backtracked: 1 }))
        equal(await read(node, name), byte, name);
    },
  ),
  'a managed clone branches at the very LSN': alone(['first'], async (node) => {
    await close(node, 'template');
    const from = await node.timelines.resolve('template', null);
    const made = await node.timelines.cloneAt(from, 'managed', { volume: 'managed000000000' as VolumeId });
    deepEqual(made.from.point, from.point);
  }),
  'a group that was closed before its creation stays closed': alone([], async ({ context }) => {
    const { cloneGroups } = context.directory;
    const [group, first] = ['group', 'first'] as [VolumeId, VolumeId];
    await cloneGroups.remove(group, [first]);
    deepEqual(await cloneGroups.create(group, first), []);
    deepEqual(await cloneGroups.join(group, first, Promise.resolve()), []);
  }),
  'a clone pins by itself if its group has just closed': alone(['first'], async (node) => {
    const { volume } = await node.volumes.lookup('first');
    await node.context.directory.cloneGroups.remove(groupOf((await pinsOf(node))[0] as Pin), [volume]);
    await cloneLate(node);
    await dropFirst(node);
  }),
  'a clone joins only after it has written its registers': alone(['first'], async (node) => {
    const { cloneGroups } = node.context.directory;
    const group = groupOf((await pinsOf(node))[0] as Pin);
    const entered = Promise.reject(new Error('no quorum'));
    await Promise.allSettled([entered, cloneGroups.join(group, 'late' as VolumeId, entered)]);
    equal((await cloneGroups.read(group)).length, 1);
  }),
  'one of several concurrent clones is too late for its point': async (cluster) => {
    const node = await cluster.startNode();
    await makeTemplate(node);
    const old = await node.timelines.resolve('template', null);
    await write(node, 'template', 2);
    const now = await node.timelines.resolve('template', null);
    await changeRetention(node.context.directory.registers, now.named, (value) => ({
      ...value,
      floor: now.point.lsn,
    }));
    const made = await Promise.allSettled(
      [now, old, now].map((from, i) => node.timelines.cloneAt(from, `clone-${i}`, {})),
    );
    deepEqual(
      made.map(({ status }) => status),
      ['fulfilled', 'rejected', 'fulfilled'],
    );
    await checkPinned(node);
  },
  'a group outlasts a move of the parent’s registers': alone(['first'], async (node) => {
    const { volume, registerMembers: members } = await node.volumes.lookup('template');
    await node.context.directory.registers.moveVolume(
      'retention',
      volume,
      { members, generation: 0 },
      { members, generation: 1 },
    );
    await cloneLate(node);
    equal((await pinsOf(node)).length, 1);
  }),
  'an expired member stays while it has a group of its own': alone([], async (node) => {
    const { directory } = node.context;
    await node.timelines.clone({ name: 'template', pointInTime: null }, 'first', { expiresInMs: 0 });
    await clone(node, 'grandchild', 'first');
    await node.timelines.sweep();
    ok((await directory.lookup('first')) !== null);
    await drop(node, 'grandchild');
    await node.timelines.sweep();
    equal(await directory.lookup('first'), null);
  }),
  'a clone does not trust members whose pin is gone': alone(['first'], async (node) => {
    const from = await node.timelines.resolve('template', null);
    await unpin(node.context.directory.registers, from.named, (from.retention.pins[0] as Pin).name);
    await node.timelines.cloneAt(from, 'late', {});
    await dropFirst(node);
  }),
  'a listing that lacks a clone does not release it': alone(['first'], async (node) => {
    const { named, retention } = await node.timelines.resolve('template', null);
    await releaseAbandoned(node.context.directory, named, retention.pins, () => false);
  }),
  'a member without a record does not keep the pin': alone(['first'], async (node) => {
    const group = groupOf((await pinsOf(node))[0] as Pin);
    await node.context.directory.cloneGroups.join(group, 'abandoned' as VolumeId, Promise.resolve());
  }),
} satisfies Record<string, Case>;

export type CloneCaseTitle = keyof typeof CLONE_CASES;
