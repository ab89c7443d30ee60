/** A node that finds no primary serves a sync itself, until the scrub of a clone meets that primary after all. */
import { expect, it, vi } from 'vitest';
import { VolumeHeld } from '../../../../../compute-node/cluster/io/primary-survey.ts';
import type { ReplicaCall } from '../../../../../compute-node/features/embedded-replicas/server/call.ts';
import { handleFrames } from '../../../../../compute-node/features/embedded-replicas/server/sync.ts';

const held = new VolumeHeld('customer', { computeId: 'compute-1', url: 'http://primary.invalid', ageMs: 0 });

function sync(isProxied: boolean) {
  const pass = vi.fn(async (_: unknown) => {});
  const call = {
    name: 'customer',
    caller: { isProxied },
    context: { requestProxy: { pass } },
    source: { primaryElsewhere: async () => null, currentState: () => Promise.reject(held) },
    message: { next: () => null },
    request: {},
    socketId: null,
  };
  return { pass, done: handleFrames(call as unknown as ReplicaCall, 'batch') };
}

it('passes the sync on to that primary', async () => {
  const { pass, done } = sync(false);
  await done;
  expect(pass.mock.calls).toMatchObject([
    [{ to: { incarnation: 'compute-1', url: 'http://primary.invalid' } }],
  ]);
});

it('does not pass on a sync that another node has passed on', async () => {
  const { pass, done } = sync(true);
  await expect(done).rejects.toBe(held);
  expect(pass).not.toHaveBeenCalled();
});
