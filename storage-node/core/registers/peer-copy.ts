/**
 * Adopts the promises and accepted values of one peer's registers, for a repair (repair.ts) or a new seat (seat-copy.ts).
 * The copy keeps its position, so after a failed call it goes on where it stopped. The peer lists
 * its registers in the order of their changes, so a copy that is renewed fetches only what has changed.
 */
import { TidemarkError, isTidemarkError } from '../../../src/base/errors.ts';
import { NO_EPOCH } from '../../../src/log/epoch.ts';
import type { NodeId } from '../../../src/log/lsn.ts';
import type { RegisterListReply, ScanStamp } from '../../../src/messages/registers.ts';
import { type AcceptorState, EMPTY_ACCEPTOR } from '../../../src/register/acceptor.ts';
import { type Coroutine, callPeer, journaled } from '../api/coroutine.ts';
import type { DurableOp } from '../api/effects.ts';
import type { NodeContext } from '../segment/context.ts';
import type { Registers } from './acceptor.ts';

const FROM_START: ScanStamp = { incarnation: '', change: 0 };

export class PeerCopy {
  isComplete = false;
  readonly #peer: NodeId;
  readonly #registers: Registers;
  readonly #isWanted: (key: string) => boolean;
  /** The last change of the adopted pages. */
  #since = FROM_START;
  /** True if states before `#since` were left out, because the peer had no seat. */
  #hasSkipped = false;

  constructor(peer: NodeId, registers: Registers, isWanted: (key: string) => boolean = () => true) {
    this.#peer = peer;
    this.#isWanted = isWanted;
    this.#registers = registers;
  }

  /** Makes the copy complete again only with what the peer has from now on. No call may be in flight. */
  renew(): void {
    this.isComplete = false;
    if (this.#hasSkipped) this.#since = FROM_START;
    this.#hasSkipped = false;
  }

  /** Copies until the copy is complete or a call fails. */
  *resume(ctx: NodeContext): Coroutine<void> {
    if (this.isComplete) return;
    try {
      yield* this.#copyPages(ctx);
      this.isComplete = true;
    } catch (error) {
      if (!isTidemarkError(error, 'UNAVAILABLE')) throw error;
    }
  }

  *#copyPages(ctx: NodeContext): Coroutine<void> {
    for (;;) {
      const { states = [], hasMore, stamp } = yield* this.#list(ctx);
      const { round } = this.#registers;
      const { members } = ctx.metadata;
      const wanted = states.filter(({ key }) => this.#isWanted(key));
      const current = wanted.filter(({ key }) => !round.mayBeOutdatedAt(this.#peer, key, members));
      this.#hasSkipped ||= current.length < wanted.length;
      const ops = current.flatMap((state) => adopt(this.#registers, state.key, state));
      ctx.persist(ops, []);
      this.#since = stamp ?? this.#since;
      if (hasMore !== true) return;
      yield* journaled();
    }
  }

  *#list(ctx: NodeContext): Coroutine<RegisterListReply> {
    const body = {
      clusterId: ctx.clusterId,
      prefix: '',
      since: this.#since,
      withStates: true,
      metadata: ctx.metadata.stamp,
    };
    const reply = yield* callPeer(this.#peer, { method: 'registerList', body });
    if (reply.method !== 'registerList') throw notServed(this.#peer);
    ctx.learnMetadata(reply.body.refusal?.metadata);
    if (reply.body.refusal !== null) throw notServed(this.#peer);
    return reply.body;
  }
}

/** Adopts one register by a peek. Throws UNAVAILABLE if the peer does not report it. */
export function* copyRegister(
  ctx: NodeContext,
  registers: Registers,
  peer: NodeId,
  key: string,
): Coroutine<void> {
  const body = { clusterId: ctx.clusterId, key, ballot: NO_EPOCH, metadata: ctx.metadata.stamp };
  const reply = yield* callPeer(peer, { method: 'registerPrepare', body });
  if (reply.method !== 'registerPrepare') throw notServed(peer);
  const { refusal, promisedBallot, acceptedBallot, acceptedVersion, acceptedValue: value } = reply.body;
  ctx.learnMetadata(refusal?.metadata);
  if (refusal === null) {
    const promised = promisedBallot ?? NO_EPOCH;
    ctx.persist(adopt(registers, key, { promised, acceptedBallot, acceptedVersion, value }), []);
  } else if (refusal.code === 'QUARANTINED' && refusal.promised !== null) {
    ctx.persist(adopt(registers, key, { ...EMPTY_ACCEPTOR, promised: refusal.promised }), []);
  } else throw notServed(peer);
}

/** Copies the value, which would otherwise keep the whole message in memory. */
function adopt(registers: Registers, key: string, state: AcceptorState): DurableOp[] {
  const { promised, acceptedBallot, acceptedVersion, value } = state;
  return registers.merge(key, { promised, acceptedBallot, acceptedVersion, value: new Uint8Array(value) });
}

function notServed(peer: NodeId): TidemarkError {
  return new TidemarkError('UNAVAILABLE', `${peer} does not report its registers`);
}
