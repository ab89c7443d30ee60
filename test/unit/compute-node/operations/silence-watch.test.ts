import { describe, expect, it } from 'vitest';
import { StorageHealth } from '../../../../compute-node/cluster/storage-health.ts';
import { SilenceWatch } from '../../../../compute-node/operations/silence-watch.ts';
import type { NodeId } from '../../../../src/log/lsn.ts';
import type { StatusReply } from '../../../../src/messages/status.ts';

const PERIOD_MS = 1_000;
const ids = (text: string): NodeId[] => text.split(' ').filter(Boolean) as NodeId[];
/** A node's first letter is its zone. */
const NODES = ids('a1 a2 b1 b2 c1 c2 c3').map((nodeId) => ({ nodeId, az: nodeId.charAt(0), address: '' }));

interface Look {
  readonly atMs: number;
  /** The nodes that do not respond to the compute node. */
  readonly silent?: string;
  /** The nodes that report `silentMs` for every other node. All do by default. */
  readonly witnesses?: string;
  readonly silentMs?: number;
}

/** Returns the verdict of the last look. */
function watch(looks: readonly Look[], { lost = '', vacated = '' } = {}) {
  const health = new StorageHealth();
  const silence = new SilenceWatch(health, PERIOD_MS);
  const cluster = { nodes: NODES, draining: ids(vacated), lost: ids(lost), vacated: ids(vacated) };
  const verdicts = looks.map(({ atMs, silent = '', witnesses, silentMs = 10 * PERIOD_MS }) => {
    const statuses = NODES.filter(({ nodeId }) => !silent.includes(nodeId)).map(({ nodeId }) => {
      const told = witnesses?.includes(nodeId) === false ? [] : NODES;
      return [nodeId, { silences: told.map((other) => ({ nodeId: other.nodeId, silentMs })) }] as const;
    });
    const responses = new Map(statuses) as unknown as Map<NodeId, StatusReply>;
    health.onStatuses(
      NODES.map(({ nodeId }) => nodeId),
      responses,
      atMs,
    );
    return silence.observe(cluster, responses, atMs);
  });
  return { silence, ...verdicts.at(-1) };
}

const during = (look: Omit<Look, 'atMs'>, fromMs = 0, toMs = PERIOD_MS): Look[] => [
  { ...look, atMs: fromMs },
  { ...look, atMs: toMs },
];

describe('a silent storage node', () => {
  it.each<[string, Look[], string]>([
    ['is lost after the period', during({ silent: 'a1' }), 'a1'],
    ['is not lost earlier', during({ silent: 'a1' }, 0, PERIOD_MS - 1), ''],
    ['is lost if most others agree', during({ silent: 'a1', witnesses: 'a2 b1 b2 c1' }), 'a1'],
    ['is not lost if only half agree', during({ silent: 'a1', witnesses: 'a2 b1 b2' }), ''],
    [
      'is not lost if the others have reached it lately',
      during({ silent: 'a1', silentMs: PERIOD_MS - 1 }),
      '',
    ],
    ['is not lost if the compute node reaches a minority', during({ silent: 'a1 b1 c1 c2' }), ''],
    ['is lost together with another', during({ silent: 'a1 b1' }), 'a1 b1'],
    [
      'gets a new period after each response',
      [{ atMs: 0, silent: 'a1' }, { atMs: 500 }, ...during({ silent: 'a1' }, 600, 1_500)],
      '',
    ],
    ['is not lost while its whole zone is silent', during({ silent: 'a1 a2' }), ''],
    [
      'gets the full period once its zone is back',
      [...during({ silent: 'a1 a2' }), ...during({ silent: 'a1' }, 5_000, 5_999)],
      '',
    ],
    ['is lost during the outage of another zone', during({ silent: 'a1 a2 c1' }), 'c1'],
  ])('%s', (_, looks, lost) => {
    expect(watch(looks).lost).toEqual(ids(lost));
  });

  it('is judged only by the nodes in service', () => {
    const looks = during({ silent: 'a1 c2 c3', witnesses: 'a2 b1 b2' });
    expect(watch(looks, { lost: 'c2', vacated: 'c3' }).lost).toEqual(['a1', 'c3']);
  });

  it('is probed, and shows the time that it has left', () => {
    const { silence } = watch([{ atMs: 100, silent: 'a1 c3' }], { lost: 'b1 c3' });
    expect(silence.probed).toEqual(['a1', 'b1']);
    expect(ids('a1 a2 c3').map((node) => silence.msUntilLost(node, 400))).toEqual([700, null, null]);
  });
});

describe('a lost storage node', () => {
  it.each<[string, Omit<Look, 'atMs'>, string]>([
    ['has returned once most others reach it', { silentMs: 0, witnesses: 'a2 b1 b2 c1' }, 'a1'],
    ['has not returned if only half reach it', { silentMs: 0, witnesses: 'a2 b1 b2' }, ''],
    ['has not returned if only the compute node reaches it', {}, ''],
    ['has not returned if only the others reach it', { silentMs: 0, silent: 'a1' }, ''],
  ])('%s', (_, look, returned) => {
    expect(watch([{ ...look, atMs: 0 }], { lost: 'a1' }).returned).toEqual(ids(returned));
  });
});
