import { describe, expect, it } from 'vitest';
import { reportLevel, type ReportedLevels } from '../../../../compute-node/cluster/level-report.ts';
import type { NodeId } from '../../../../src/log/lsn.ts';

const nodes = ['a', 'b', 'c'].map((id) => ({ nodeId: id as NodeId, az: 'az1', address: `${id}:1` }));
const reported = (
  highestLevel: number,
  olderProcesses: NonNullable<ReportedLevels>['olderProcesses'] = [],
): ReportedLevels => ({
  version: '9.9.9',
  highestLevel,
  olderProcesses,
});

function report(
  responses: readonly ReportedLevels[],
  { inForce = 1, highest = 3, draining = [] as string[] } = {},
) {
  const byNode = new Map(nodes.map(({ nodeId }, index) => [nodeId, responses[index] ?? null]));
  return reportLevel({ inForce, highest }, { nodes, draining: draining as NodeId[] }, byNode);
}

describe('the highest level that a cluster can reach', () => {
  it('is the highest that every storage node supports', () => {
    expect(report([reported(3), reported(3), reported(3)])).toEqual({
      level: 1,
      highest: 3,
      possible: 3,
      hindrances: [],
    });
    expect(report([reported(3), reported(2), reported(3)])).toEqual({
      level: 1,
      highest: 3,
      possible: 2,
      hindrances: ['storage node b (version 9.9.9) supports only level 2'],
    });
  });

  it('is limited by every process that connects to a storage node', () => {
    const old = { name: 'compute node c1', host: '10.0.0.7', highestLevel: 1 };
    const named = { name: 'compute node c2', host: '10.0.0.8', highestLevel: 2 };
    expect(report([reported(3), reported(3, [old, named]), reported(3, [old])])).toMatchObject({
      possible: 1,
      hindrances: [
        'compute node c1 on 10.0.0.7 supports only level 1',
        'compute node c2 on 10.0.0.8 supports only level 2',
      ],
    });
  });

  it('is the current one while a node does not respond, unless that node is draining', () => {
    expect(report([reported(3), null, reported(3)])).toMatchObject({
      possible: 1,
      hindrances: ['storage node b does not respond'],
    });
    expect(report([reported(3), null, reported(3)], { draining: ['b'] })).toMatchObject({
      possible: 3,
      hindrances: [],
    });
    expect(report([reported(3), reported(1), reported(3)], { draining: ['b'] })).toMatchObject({
      possible: 1,
    });
  });

  it('is never below the current level', () => {
    expect(report([reported(3), null, reported(3)], { inForce: 2 })).toMatchObject({ level: 2, possible: 2 });
    expect(report([reported(3), null, reported(3)], { inForce: 3 })).toMatchObject({
      possible: 3,
      hindrances: [],
    });
  });
});
