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
  [6, null],
  [5, 'NO_QUORUM'],
  [4, 'NO_QUORUM'],
])(
  'with %i empty nodes, creates no cluster while others may boot late with their disks',
  async (count, code) => {
    const empty = { call: async () => ({ refusal: null, acceptedBallot: null }) };
    const clients = new Map(
      TEST_NODES.map(({ nodeId }, i) => [nodeId, i < count ? empty : absentClient(nodeId)]),
    );
    const beganMs = Date.now();
    const clock = { uptimeMs: () => 0, now: () => ({ monotonicMs: Date.now() - beganMs, wallMicros: 0 }) };
    const options = { clients: clients as StorageNodeClients, nodes: TEST_NODES, clock, timers: nodeTimers };
    const finding = findMetadata(options, new MetadataNodes(TEST_NODES)).then(
      () => null,
      (error: { code: string }) => error.code,
    );
    await vi.advanceTimersByTimeAsync(20_000);
    expect(await finding).toBe(code);
  },
);
