import { expect, it } from 'vitest';
import { Heartbeats } from '../../../../../compute-node/cluster/io/heartbeats.ts';
import type { NodeId, VolumeId } from '../../../../../src/log/lsn.ts';
import type { HeartbeatReply, HeartbeatVolume } from '../../../../../src/messages/heartbeats.ts';
import type { StorageNodeClient, StreamHandlers } from '../../../../../src/messages/transport.ts';

it('counts a response that takes a second, although waiting reads have requested many rounds since', () => {
  const volume = 'v' as VolumeId;
  let handlers: StreamHandlers<'heartbeat'> | undefined;
  const client = {
    nodeId: 'az1-a',
    openStream: (_: string, given: StreamHandlers<'heartbeat'>) => {
      handlers = given;
      return { isUp: true, send: () => true };
    },
  } as unknown as StorageNodeClient;
  let nowMs = 0;
  const never = () => ({ cancel: () => {} });
  const heartbeats = new Heartbeats({
    clients: new Map([['az1-a' as NodeId, client]]),
    clusterId: 'c',
    computeId: 'one',
    computeUrl: 'http://one',
    readClocks: () => ({ monotonicMs: nowMs, wallMs: nowMs, uptimeMs: nowMs }),
    timers: { after: never, every: never, soon: never },
  });
  const sentAtMs: number[] = [];
  heartbeats.join({
    volume,
    heartbeatFor: () => ({ pgs: [], retention: new Uint8Array() }) as unknown as HeartbeatVolume,
    onGrant: (_node, { sentAt }) => sentAtMs.push(sentAt.monotonicMs),
    onRecalled: () => {},
    onOutdated: () => {},
    wake: () => {},
  });
  for (nowMs = 2; nowMs < 1_000; nowMs += 2) heartbeats.requestRound();
  expect(heartbeats.lastSequence).toBe(500);
  handlers?.onReply({ sequence: 1, grants: [{ volume }] } as unknown as HeartbeatReply);
  expect(sentAtMs).toEqual([0]);
});
