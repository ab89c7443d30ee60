import { expect, it } from 'vitest';
import { StorageHealth } from '../../../../compute-node/cluster/storage-health.ts';
import type { NodeId } from '../../../../src/log/lsn.ts';
import type { StatusReply } from '../../../../src/messages/status.ts';

const SEATS = ['a1', 'a2', 'b1', 'b2', 'c1', 'c2'] as NodeId[];
const THREE = SEATS.slice(0, 3);
const STALLED_MS = 1_000;

function statuses(nodes: readonly NodeId[], fields: Partial<StatusReply> = {}): Map<NodeId, StatusReply> {
  return new Map(
    nodes.map((node) => [node, { refusal: null, incarnation: '1.x', ...fields } as StatusReply]),
  );
}

it.each([{ isCopyingMetadata: true }, { diskHungMs: 5_000 }, { isRepairing: true }, { incarnation: '0.x' }])(
  'counts a node with %o as reachable, but not towards the write quorum',
  (fields) => {
    const health = new StorageHealth();
    health.onStatuses(THREE.slice(1), statuses(THREE, fields), 0);
    expect(health.hasWriteQuorum(SEATS, STALLED_MS)).toBe(true);
    health.onStatuses(THREE, statuses(THREE, fields), 0);
    expect([health.hasWriteQuorum(SEATS, STALLED_MS), health.reachable(SEATS)]).toEqual([false, SEATS]);
    expect(health.withHungDisks(SEATS)).toEqual('diskHungMs' in fields ? THREE : []);
  },
);

it('takes failures at one moment for no outage, and one status for its end', () => {
  const health = new StorageHealth();
  for (const atMs of [100, 200]) health.onStatuses(THREE, new Map(), atMs);
  expect(health.hasWriteQuorum(SEATS, STALLED_MS)).toBe(true);
  health.onStatuses(THREE, new Map(), 2_100);
  expect([health.hasWriteQuorum(SEATS, STALLED_MS), health.reachable(SEATS)]).toEqual([
    false,
    SEATS.slice(3),
  ]);
  expect([0, 1_000].map((fromMs) => health.failingMs(THREE[0]!, fromMs, 3_000))).toEqual([2_900, 2_000]);
  health.onStatuses(THREE, statuses(THREE), 3_000);
  expect([health.reachable(SEATS), health.failingMs(THREE[0]!, 0, 3_000)]).toEqual([SEATS, null]);
});

it('counts no node that owes the answer to a heartbeat for long, whatever its status says', () => {
  const health = new StorageHealth();
  health.onStatuses(SEATS, statuses(SEATS), 0);
  for (const node of THREE) health.onHeartbeatSent(node);
  for (const node of SEATS) health.onTick(node, STALLED_MS, true);
  expect([health.hasWriteQuorum(SEATS, STALLED_MS), [...health.silentFor(STALLED_MS)]]).toEqual([
    false,
    THREE,
  ]);
  health.onHeartbeatAnswered(THREE[0]!);
  expect(health.hasWriteQuorum(SEATS, STALLED_MS)).toBe(true);
});
