/** Tests when a read replica requests the volume's position from its primary, and when it resubscribes. */
import { describe, expect, it, vi } from 'vitest';
import type { ReplicaLog } from '../../../../../compute-node/log/replica/io/replica-log.ts';
import type { PeerLink, ReplicaFeed } from '../../../../../compute-node/peers/link.ts';
import type { Peer } from '../../../../../compute-node/peers/messages.ts';
import {
  ReadReplica,
  ReadReplicas,
  type ReadReplicasOptions,
} from '../../../../../compute-node/volumes/routing/read-replicas.ts';
import { TidemarkError } from '../../../../../src/base/errors.ts';
import { originManifest } from '../../../../../compute-node/cluster/manifests.ts';
import { NO_EPOCH } from '../../../../../src/log/epoch.ts';
import { NO_LSN, type VolumeId } from '../../../../../src/log/lsn.ts';
import { common } from '../../../../support/features/global/memory-regions.ts';
import { TEST_NODES } from '../../../../support/storage/storage-cluster.ts';
import { ManualClock } from '../../../../support/manual-clock.ts';

describe('a read replica', () => {
  it('counts staleness from its request, not from the response', async () => {
    const clock = new ManualClock();
    const responses = [1, 2, 3, null, 4];
    const requestNewest = async () => {
      clock.advance(300);
      return responses.shift();
    };
    const volume = new ReadReplica(
      {} as ReplicaLog,
      { requestNewest } as ReplicaFeed,
      () => Promise.reject(),
      clock,
    );
    expect(await volume.requestRecent(500)).toBe(1);
    clock.advance(199);
    expect(await volume.requestRecent(500)).toBe(1);
    clock.advance(1);
    expect(await volume.requestRecent(500)).toBe(2);
    expect(await volume.requestRecent(0)).toBe(3);
    // If the primary cannot respond, the replica does not become fresher.
    expect(await volume.requestRecent(0)).toBeNull();
    expect(await volume.requestRecent(500)).toBe(4);
  });

  it.each([
    ['its own', 'vol00001', true],
    ["the name's previous", 'vol00000', false],
  ])('that gets the feed of %s volume serves only under the right id', async (_whose, volume, isOpened) => {
    const members = TEST_NODES.map(({ nodeId }) => nodeId);
    const manifest = originManifest({ volume: volume as VolumeId, epoch: NO_EPOCH, pgPages: 8, members });
    const feed = { end: vi.fn(), reportReadPoint: () => {} };
    const follow = (_name: string, { onBegin }: Parameters<PeerLink['follow']>[1]) => {
      queueMicrotask(() => onBegin({ manifest, vdl: NO_LSN, requiredScls: [NO_LSN] }));
      return feed;
    };
    const openReplica = async (_named: unknown, open: () => Promise<ReplicaLog>) => {
      const log = await open();
      log.onDeposed(() => void log.close());
      return { log };
    };
    const replicas = new ReadReplicas({
      ...common,
      volumes: { openReplica },
      peers: { to: async () => ({ follow }) },
      links: { joinRead: () => () => {} },
    } as unknown as ReadReplicasOptions);
    const named = { name: 'app', volume: 'vol00001' } as never;
    replicas.peek(named, {} as Peer);
    await replicas.whenOpen(named, 5_000);
    expect(replicas.peek(named, {} as Peer) !== null).toBe(isOpened);
    replicas.forget(named);
    expect(replicas.logs()).toEqual([]);
    await expect.poll(() => feed.end).toHaveBeenCalled();
  });

  it.each([
    ['OVERLOADED', [0, 10, 70, 80]],
    ['UNAVAILABLE', [0, 10, 20, 30, 40, 50, 60, 70, 80, 90]],
  ] as const)('that repeatedly gets %s retries at the seconds %j', async (code, wanted) => {
    const clock = new ManualClock();
    const requested: number[] = [];
    const openReplica = async (): Promise<never> => {
      requested.push(clock.uptimeMs() / 1_000);
      throw new TidemarkError(code, 'not now');
    };
    const options = { volumes: { openReplica }, clock, logger: { log: () => undefined } };
    const followed = new ReadReplicas(options as unknown as ReadReplicasOptions);
    for (let i = 0; i < 10; i += 1) {
      followed.peek({ name: 'app', volume: 'app' } as never, {} as Peer);
      await new Promise((resolve) => setImmediate(resolve));
      clock.advance(10_000);
    }
    expect(requested).toEqual(wanted);
  });
});
