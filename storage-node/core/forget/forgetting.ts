/**
 * Takes this node through the rounds in which the cluster forgets dropped volumes (docs/internals/many-volumes.md).
 *
 * Invariants
 * 1. The stored round only rises. It is durable before anything that it lists is deleted, and all of that is
 *    deleted before the node acknowledges the round or leaves it.
 * 2. A node that has missed a round neither votes nor reports its state until it has caught up.
 * 3. From the first round on, a volume gets its first segment here only while its record is live. A primary that
 *    was paused would otherwise install a forgotten volume again, and get its writes acknowledged.
 * 4. A node that starts as suspect counts as having missed every round, because it may have lost any deletion.
 *    Its peers would otherwise take what it recalls for their own loss, and none would be left to repair the others.
 */
import { isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import type { NodeId, VolumeId } from '../../../src/log/lsn.ts';
import type { Refusal } from '../../../src/messages/refusal.ts';
import { decodeName } from '../../../src/register/codec.ts';
import {
  decodeRound,
  encodeRound,
  type ForgettingRound,
  NO_ROUND,
  RECORD_PREFIX,
} from '../../../src/register/forgetting.ts';
import { type Coroutine, callPeer } from '../api/coroutine.ts';
import type { NodeRecovery } from '../api/effects.ts';
import { HARD_STATE } from '../api/keys.ts';
import { droppedRefusal, refusal, refusalOf, refuse } from '../api/refusals.ts';
import { whyNoVote } from '../registers/acceptor.ts';
import { ReachedRound } from '../registers/reached-round.ts';
import type { Request } from '../segment/context.ts';
import { findMissed, findRevived } from './catch-up.ts';
import { erase, listedRemains, type NodeState, type Remains } from './erase.ts';
import type { RoundWatch } from '../recovery/round-watch.ts';
import { Witnesses } from './witnesses.ts';

/** The pause grows with each failure, until the node has warned. */
const RETRY_PAUSE_MS = 100;
const WARN_AT_FAILURES = 10;
/** After this many failed audits the node starts anyway, because its witnesses may be waiting for it. */
const AUDITS_BEFORE_START = 3;
const EMPTY = new Uint8Array(0);

export class Forgetting {
  readonly #state: NodeState;
  readonly #watch: RoundWatch;
  readonly #onCaughtUp: () => void;
  readonly #witnesses = new Witnesses();
  #isBusy = false;
  #attemptAtMs = 0;
  #failures = 0;
  /** The round to catch up with, and what must go before that, once they are known. */
  #target: ForgettingRound | null = null;
  #missed: Remains | null = null;
  /** True if damage may have brought back something that was forgotten. */
  #isAuditDue = false;

  constructor(state: NodeState, watch: RoundWatch, onCaughtUp: () => void) {
    this.#onCaughtUp = onCaughtUp;
    this.#state = state;
    this.#watch = watch;
  }

  /** A node that cannot read its round has none, and catches up. */
  load({ hardState, damaged, suspectRanges }: NodeRecovery): void {
    try {
      this.#state.registers.round = new ReachedRound(decodeRound(hardState.get(HARD_STATE.round) ?? null));
    } catch (error) {
      if (!isTidemarkError(error, 'CORRUPT')) throw error;
    }
    this.#isAuditDue = this.#round.number > 0 && (damaged || suspectRanges.length > 0);
    if (damaged || hardState.has(HARD_STATE.markSuspect)) this.#fallBehind();
  }

  /** Gives up the round until the node has caught up with it (invariant 4). The first round deletes nothing. */
  #fallBehind(): void {
    if (this.#round.number < 2) return;
    this.#target = this.#round;
    this.#watch.note(this.#round.number);
    this.#state.registers.round = new ReachedRound(NO_ROUND);
  }

  /** False while a starting node might report something forgotten, which its peers would then remember. */
  get mayReport(): boolean {
    return !this.#watch.isBehind && (!this.#isAuditDue || this.#failures >= AUDITS_BEFORE_START);
  }

  whyBehind(): Refusal | null {
    if (!this.#watch.isBehind) return null;
    return refusal(
      'UNAVAILABLE',
      'this node was absent or lost data, and needs three intact metadata nodes to learn which volumes were dropped',
    );
  }

  get needsTick(): boolean {
    return this.#watch.isBehind || this.#isAuditDue;
  }

  onTick(): void {
    const { ctx } = this.#state;
    if (ctx.isSuspect && ctx.whyUnverified(null) === null && this.#round.number > 0) {
      // What the peers remember can bring back a segment too. The repaired registers will make the audit cheap.
      this.#isAuditDue = true;
      return;
    }
    if (this.#isBusy || ctx.now.monotonicMs < this.#attemptAtMs) return;
    if (this.#watch.isBehind) ctx.run(this.#attempt(this.#catchUp()));
    else if (this.#isAuditDue) ctx.run(this.#attempt(this.#audit()));
  }

  *onForget({ to, body }: Request<'forget'>): Coroutine<void> {
    const { ctx } = this.#state;
    try {
      const isQuestion = body.round.length === 0;
      if (!isQuestion) yield* this.#reach(decodeRound(body.round));
      const round = isQuestion ? encodeRound(this.#round) : EMPTY;
      ctx.persist([], [{ to, reply: { method: 'forget', body: { round, refusal: null } } }]);
    } catch (error) {
      ctx.reply(to, refuse({ method: 'forget', body }, refusalOf(error), ctx));
    }
  }

  /** Returns null if the volume may get a segment in this step (invariant 3). A metadata node rarely waits. */
  *whyForgotten(volume: VolumeId): Coroutine<Refusal | null> {
    const { ctx, registers } = this.#state;
    const { round } = registers;
    if (round.listsVolume(volume)) return droppedRefusal(volume);
    if (round.value.number === 0 || ctx.segments.knownOf(volume).length > 0) return null;
    const members = ctx.metadata.members ?? round.value.members;
    const key = RECORD_PREFIX + volume;
    const own = registers.get(key);
    try {
      const isWitness =
        own.acceptedBallot !== null && members.includes(ctx.options.nodeId) && !ctx.metadata.isCopying;
      const record = isWitness ? own : yield* this.#witnesses.find(ctx, members, key);
      if (record === null || decodeName(record.value).volume === null) return droppedRefusal(volume);
    } catch (error) {
      return refusalOf(error);
    }
    return registers.round === round ? null : yield* this.whyForgotten(volume);
  }

  /** Throws unless this node has then reached the peer's round, and deleted what it lists. */
  *reachRoundOf(peer: NodeId): Coroutine<void> {
    yield* this.#reach(yield* this.#roundOf(peer));
  }

  get #round(): ForgettingRound {
    return this.#state.registers.round.value;
  }

  *#reach(round: ForgettingRound): Coroutine<void> {
    const { ctx, registers } = this.#state;
    if (round.number < this.#round.number) return;
    this.#watch.note(round.number);
    if (this.#watch.isBehind) this.#target ??= round;
    const fault = whyNoVote(ctx, registers);
    if (fault !== null) throw new TidemarkError(fault.code, fault.message);
    if (this.#isBusy) throw new TidemarkError('UNAVAILABLE', 'this node is still forgetting dropped volumes');
    this.#isBusy = true;
    try {
      yield* erase(this.#state, listedRemains(registers));
      if (round.number > this.#round.number) yield* this.#enter(round);
    } finally {
      this.#isBusy = false;
    }
  }

  *#enter(round: ForgettingRound): Coroutine<void> {
    const { ctx, registers } = this.#state;
    registers.round = new ReachedRound(round);
    this.#target = null;
    this.#missed = null;
    ctx.persist([{ kind: 'guard', key: HARD_STATE.round, value: encodeRound(round) }], []);
    yield* erase(this.#state, listedRemains(registers));
  }

  *#attempt(work: Coroutine<void>): Coroutine<void> {
    const { ctx } = this.#state;
    this.#isBusy = true;
    try {
      yield* work;
      this.#failures = 0;
    } catch (error) {
      if (!isTidemarkError(error)) throw error;
      this.#failures += 1;
      if (this.#failures === WARN_AT_FAILURES)
        ctx.log('warn', 'could not find out which volumes were forgotten; will retry', {
          why: error.message,
          nextStep:
            'Start the other storage nodes. If four disks of six are lost, restore from a backup, or run `tidemark salvage`.',
        });
      this.#attemptAtMs = ctx.now.monotonicMs + RETRY_PAUSE_MS * Math.min(this.#failures, WARN_AT_FAILURES);
    } finally {
      this.#isBusy = false;
    }
  }

  *#catchUp(): Coroutine<void> {
    // The round must be known before the comparison, which then covers all earlier rounds.
    const round = this.#target ?? (yield* this.#roundOfPeers());
    this.#target = round;
    this.#missed ??= yield* findMissed(this.#state, this.#witnesses, round.members);
    yield* erase(this.#state, this.#missed);
    const volumes = this.#missed.volumes.length;
    this.#state.ctx.log('info', 'forgot the volumes that were dropped in the absence of this node', {
      volumes,
    });
    this.#onCaughtUp();
    yield* this.#enter(round);
  }

  *#audit(): Coroutine<void> {
    yield* erase(this.#state, yield* findRevived(this.#state, this.#witnesses));
    this.#isAuditDue = false;
  }

  *#roundOfPeers(): Coroutine<ForgettingRound> {
    for (const peer of this.#watch.peersAhead()) {
      try {
        const round = yield* this.#roundOf(peer);
        if (round.number > this.#round.number) return round;
      } catch (error) {
        if (!isTidemarkError(error, 'UNAVAILABLE')) throw error;
      }
    }
    throw new TidemarkError('UNAVAILABLE', 'no peer reports the current forgetting round');
  }

  *#roundOf(peer: NodeId): Coroutine<ForgettingRound> {
    const body = { clusterId: this.#state.ctx.clusterId, round: EMPTY };
    const reply = yield* callPeer(peer, { method: 'forget', body });
    if (reply.method === 'forget' && reply.body.refusal === null) return decodeRound(reply.body.round);
    throw new TidemarkError('UNAVAILABLE', `${peer} does not report its forgetting round`);
  }
}
