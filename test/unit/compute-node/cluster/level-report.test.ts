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

describe('how far the level of a cluster can go', () => {
  it('as far as every storage node knows', () => {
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

  it('a release that says nothing of levels knows the first', () => {
    expect(report([reported(0), reported(3), reported(3)])).toMatchObject({ possible: 1 });
  });

  it('not past a process that speaks to any of them', () => {
    const old = { name: '', host: '10.0.0.7', highestLevel: 0 };
    const named = { name: 'compute node c2', host: '10.0.0.8', highestLevel: 2 };
    expect(report([reported(3), reported(3, [old, named]), reported(3, [old])])).toMatchObject({
      possible: 1,
      hindrances: [
        'a process on 10.0.0.7 supports only level 1',
        'compute node c2 on 10.0.0.8 supports only level 2',
      ],
    });
  });

  it('nowhere while a node does not answer, unless that is being emptied', () => {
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

  it('never back', () => {
    expect(report([reported(3), null, reported(3)], { inForce: 2 })).toMatchObject({ level: 2, possible: 2 });
    expect(report([reported(3), null, reported(3)], { inForce: 3 })).toMatchObject({
      possible: 3,
      hindrances: [],
    });
  });
});
