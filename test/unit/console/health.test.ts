import { expect, it } from 'vitest';
import { healthOf } from '../../../console/state/health.ts';

it.each([
  [1, 'worn', 'The disk of a is hung: 5 of 6 nodes accept writes'],
  [3, 'stopped', 'The disks of a, b, c are hung: writes wait'],
])('names %i hung disks', (hung, kind, text) => {
  const nodes = [...'abcdef'].map((nodeId, i) => ({
    nodeId,
    az: `az${i % 3}`,
    connected: true,
    isDiskHung: i < hung,
    lagRecords: 0,
    ackLatencyMs: null,
  }));
  expect(healthOf({ nodes, isOnOneHost: false, obstacle: null })).toMatchObject({ kind, text });
});

it('finds no quorum in spare nodes', () => {
  const nodes = [...'abcdefghi'].map((nodeId, i) => ({
    nodeId,
    az: `az${i % 3}`,
    connected: i >= 3,
    isMetadataNode: i < 6,
    lagRecords: 0,
    ackLatencyMs: null,
  }));
  expect(healthOf({ nodes, isOnOneHost: false, obstacle: null })).toMatchObject({
    kind: 'stopped',
    hasQuorum: false,
  });
});

it.each(['abcdef', 'abcdefghi'])('promises no zone failure to nodes %s on one machine', (ids) => {
  const nodes = [...ids].map((nodeId, i) => ({
    nodeId,
    az: `az${i % 3}`,
    connected: true,
    lagRecords: 0,
    ackLatencyMs: null,
  }));
  expect(healthOf({ nodes, obstacle: null, isOnOneHost: true }).text).toMatch(
    /nodes; all run on one machine/,
  );
});

it('does not call a volume safe while a disk is nearly full', () => {
  const nodes = ['a', 'b', 'c', 'd', 'e', 'f'].map((nodeId, i) => ({
    nodeId,
    az: `az${i % 3}`,
    connected: true,
    lagRecords: 0,
    ackLatencyMs: null,
    isDiskFull: i === 1,
  }));
  expect(healthOf({ nodes, obstacle: null, isOnOneHost: false })).toMatchObject({
    kind: 'worn',
    text: 'Disk space is short on b',
  });
});

it('does not call a volume safe that --max-lag has stopped', () => {
  const nodes = ['az1', 'az2', 'az3'].flatMap((az) =>
    ['a', 'b'].map((id) => ({
      nodeId: `${az}-${id}`,
      az,
      connected: true,
      lagRecords: 0,
      ackLatencyMs: null,
    })),
  );
  const obstacle = { code: 'UNAVAILABLE', why: '', nextStep: '' } as const;
  expect(healthOf({ nodes, obstacle, isOnOneHost: false })).toEqual({
    kind: 'stopped',
    text: 'Writes and strong reads are stopped by --max-lag',
    hasQuorum: true,
  });
});
