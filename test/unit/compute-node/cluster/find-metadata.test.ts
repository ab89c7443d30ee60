import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { findMetadata } from '../../../../compute-node/cluster/io/find-metadata.ts';
import type { StorageNodeClients } from '../../../../compute-node/cluster/io/registers.ts';
import { MetadataNodes } from '../../../../compute-node/cluster/metadata-nodes.ts';
import { nodeTimers } from '../../../../src/adapters/timers.ts';
import { absentClient } from '../../../support/storage/absent-client.ts';
import { TEST_NODES } from '../../../support/storage/storage-cluster.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

it.each([
  [6, 0],
  [4, 10_000],
])(
  'with %i empty nodes, waits %i ms for those that may boot late with their disks',
  async (count, waitMs) => {
    const empty = { call: async () => ({ refusal: null, acceptedBallot: null }) };
    const clients = new Map(
      TEST_NODES.map(({ nodeId }, i) => [nodeId, i < count ? empty : absentClient(nodeId)]),
    );
    const beganMs = Date.now();
    const clock = { uptimeMs: () => 0, now: () => ({ monotonicMs: Date.now() - beganMs, wallMicros: 0 }) };
    const options = { clients: clients as StorageNodeClients, nodes: TEST_NODES, clock, timers: nodeTimers };
    const finding = findMetadata(options, new MetadataNodes(TEST_NODES)).then(() => clock.now().monotonicMs);
    await vi.advanceTimersByTimeAsync(20_000);
    expect(await finding).toBe(waitMs);
  },
);
