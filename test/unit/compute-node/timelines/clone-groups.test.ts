/** Clones share pins without ever losing one, and neither a clone nor a drop costs more among many. */
import { describe, expect, it, vi } from 'vitest';
import { changeRetention, PIN_SPACE_BYTES } from '../../../../compute-node/timelines/pins/pins.ts';
import { silentLogger } from '../../../../src/adapters/logger.ts';
import type { NodeId } from '../../../../src/log/lsn.ts';
import {
  ALWAYS_SHARED,
  CLONE_CASES,
  checkPinned,
  clone,
  drop,
  makeTemplate,
  pinsOf,
} from '../../../sim/clones/cases.ts';
import { type LeanNode, withCluster } from '../../../sim/clones/cluster.ts';
import { manyClones } from '../../../sim/clones/many-clones.ts';

const names = (count: number, stem = 'clone'): string[] =>
  Array.from({ length: count }, (_, i) => `${stem}-${i}`);

describe('clone groups', { timeout: 60_000 }, () => {
  it.each(Object.entries(CLONE_CASES))('%s', (_title, story) => withCluster(story));

  it('keep the cost of a clone and a drop constant', async () => {
    const { early, late, pins } = await manyClones({ count: 200, dropsAll: true, print: () => {} });
    expect(pins).toBe(17);
    expect(late.clone.calls).toBe(early.clone.calls);
    expect(late.drop.calls).toBe(early.drop.calls);
  });

  it('take 48 concurrent clones and drops on each of two nodes', () =>
    withCluster(async (cluster) => {
      const nodes = [await cluster.startNode(), await cluster.startNode()] as const;
      const [node] = nodes;
      const onBoth = (act: typeof drop, stem: string) =>
        Promise.all(nodes.flatMap((each, i) => names(48, stem + i).map((name) => act(each, name))));
      await makeTemplate(node, names(16));
      await onBoth(clone, 'old');
      expect((await pinsOf(node)).length).toBeLessThanOrEqual(18);
      await Promise.all([onBoth(drop, 'old'), onBoth(clone, 'new')]);
      await checkPinned(node);
      expect((await node.timelines.timeline('template')).clones).toHaveLength(16 + 96);
    }));

  it('commit concurrent clones in batches, with or without a group', () =>
    withCluster(async (cluster) => {
      const node = await cluster.startNode();
      await makeTemplate(node);
      const change = vi.spyOn(node.context.directory.registers, 'change');
      for (const stem of ['own', 'shared'])
        await Promise.all(names(48, stem).map((name) => clone(node, name)));
      expect(change.mock.calls.filter(([key]) => key.startsWith('retention/')).length).toBeLessThan(10);
    }));

  it('are limited in size, and a new process fills their vacancies', () =>
    withCluster(async (cluster) => {
      const node = await cluster.startNode(ALWAYS_SHARED);
      await makeTemplate(node, names(9));
      await drop(node, 'clone-0');
      await clone(await cluster.startNode(ALWAYS_SHARED), 'late');
      expect(await pinsOf(node)).toHaveLength(3);
    }));

  it('relieve a parent whose clones have a pin each, up to its limit', () =>
    withCluster(async (cluster) => {
      const log = vi.fn();
      const node = await cluster.startNode({}, { ...silentLogger, log });
      const { registers } = node.context.directory;
      await makeTemplate(node, []);
      const { named, point } = await node.timelines.resolve('template', null);
      // Each of these pins takes 249 bytes.
      const more = names(PIN_SPACE_BYTES / 249 + 1, 'clone:').map((name) => ({
        name: name.padEnd(228, 'x'),
        point,
      }));
      await changeRetention(registers, named, (value) => ({ ...value, pins: [...value.pins, ...more] }));
      await node.timelines.sweep();
      expect(node.timelines.pinSpace.uses).toEqual([{ name: 'template', ratio: expect.closeTo(1, 1) }]);
      expect(log).toHaveBeenCalledWith('warn', expect.stringContaining('limit of pins'), expect.anything());
      const refusal = { code: 'TOO_LARGE', message: expect.stringContaining('limit of pins') };
      await expect(node.timelines.createSnapshot('template', 'late', null)).rejects.toMatchObject(refusal);
      await clone(node, 'late');
    }));
});

describe('a sweep', () => {
  /** The first sweep after a change may have work to do. */
  async function callsPerSweep({ gate, timelines }: LeanNode): Promise<number> {
    await timelines.sweep();
    const before = gate.calls;
    await timelines.sweep();
    return gate.calls - before;
  }

  it('makes no call for a dropped parent that waits for its clones', () =>
    withCluster(async (cluster) => {
      const node = await cluster.startNode(ALWAYS_SHARED);
      await makeTemplate(node, names(7));
      const idle = await callsPerSweep(node);
      await drop(node, 'template');
      expect(await callsPerSweep(node)).toBe(idle);
    }));

  it('makes one call for all drops that wait for a node, and finishes them when it returns', () =>
    withCluster(async (cluster) => {
      const node = await cluster.startNode(ALWAYS_SHARED);
      const { records } = node.context.directory;
      await makeTemplate(node, names(7));
      node.gate.unreachable.add('az3-b' as NodeId);
      const idle = await callsPerSweep(node);
      for (const name of names(7)) await drop(node, name);
      expect(await callsPerSweep(node)).toBe(idle + 1);
      expect(await records.list()).toHaveLength(8);
      node.gate.unreachable.clear();
      await node.timelines.sweep();
      expect(await records.list()).toHaveLength(1);
    }));
});
