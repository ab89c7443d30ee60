/** Tests many changes to one register from one process, as when many clones pin a point of one volume. */
import { describe, expect, it } from 'vitest';
import { Registers, type StorageNodeClients } from '../../../../compute-node/cluster/io/registers.ts';
import { nodeClock } from '../../../../src/adapters/clock.ts';
import { nodeRandom } from '../../../../src/adapters/random.ts';
import { nodeTimers } from '../../../../src/adapters/timers.ts';
import type { NodeId } from '../../../../src/log/lsn.ts';
import type { RegisterAcceptRequest, RegisterPrepareRequest } from '../../../../src/messages/registers.ts';
import { type AcceptorState, accept, EMPTY_ACCEPTOR, prepare } from '../../../../src/register/acceptor.ts';

const NODES = ['a', 'b', 'c', 'd', 'e', 'f'] as NodeId[];
const CHANGES = 40;

function setUp(timeoutMs: number, isDead = false) {
  let prepares = 0;
  const clients = new Map(
    NODES.map((nodeId, i) => {
      let state: AcceptorState = EMPTY_ACCEPTOR;
      const call = async (method: string, request: RegisterPrepareRequest | RegisterAcceptRequest) => {
        await new Promise((resolve) => setTimeout(resolve, i % 3));
        if (isDead) throw new Error('the node is down');
        if (method === 'registerPrepare') prepares += 1;
        const next =
          method === 'registerPrepare'
            ? prepare(state, request.ballot)
            : accept(state, request as RegisterAcceptRequest);
        state = next.state;
        return next.reply;
      };
      return [nodeId, { nodeId, call }];
    }),
  ) as unknown as StorageNodeClients;
  const registers = new Registers({
    clients,
    clusterId: 'c',
    random: nodeRandom,
    clock: nodeClock,
    timers: nodeTimers,
    timeoutMs,
  });
  return { registers, prepares: () => prepares };
}

describe('changes of one register', () => {
  it('that are made at once do not outbid each other', async () => {
    const { registers, prepares } = setUp(10_000);
    const add = (bytes: Uint8Array | null) => Uint8Array.of(...(bytes ?? []), 1);
    await Promise.all(Array.from({ length: CHANGES }, () => registers.change('k', NODES, add)));
    expect((await registers.read('k', NODES)).value?.length).toBe(CHANGES);
    expect(prepares()).toBeLessThanOrEqual((CHANGES + 1) * NODES.length);
  });

  it('report a failed precondition when their turn comes, and not before', async () => {
    const { registers } = setUp(10_000);
    const before = new Promise<void>((resolve) => setTimeout(resolve, 100));
    const first = registers.change('k', NODES, () => Uint8Array.of(1), before);
    // The rejection has no handler until the first change has finished. That must not end the process.
    const second = registers.change(
      'k',
      NODES,
      () => Uint8Array.of(2),
      Promise.reject(new Error('not done')),
    );
    await first;
    await expect(second).rejects.toThrow('not done');
    expect((await registers.read('k', NODES)).value).toEqual(Uint8Array.of(1));
  });

  it('time out while waiting for their turn', async () => {
    const { registers } = setUp(50, true);
    const ends = await Promise.allSettled(
      Array.from({ length: 5 }, () => registers.change('k', NODES, () => Uint8Array.of(1))),
    );
    const codes = ends.map((end) => (end.status === 'rejected' ? end.reason.code : 'done'));
    expect(codes[0]).toBe('NO_QUORUM');
    expect(codes.at(-1)).toBe('OVERLOADED');
  });
});
