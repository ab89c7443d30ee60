/**
 * Implements the proposer of a replicated register: a pure state machine that runs one operation against six
 * acceptors. It takes events and returns effects. The driver handles deadlines, retries and random backoff,
 * and sends one `call-failed` event for each call that gets no response in time.
 *
 * - `peek` reads without a ballot, so it preempts no proposer, in particular not a volume's writer. It
 *   succeeds if four acceptors hold the same (ballot, version). That value is then committed, and nothing
 *   newer was committed when the peek began.
 * - `read` peeks first. If the acceptors disagree, it wins its ballot and commits the highest accepted value.
 * - `change` is a compare-and-set: it wins its ballot and proposes change(current) as the next version. If
 *   `change` returns null, it keeps the value but first ensures that it is committed, so the result is
 *   reliable.
 * - `create` proposes a register's first value without a prepare phase, at the lowest possible ballot. Only
 *   the process that generated the register's key may use that ballot, and only once. Nothing can have been
 *   accepted below it, so there is nothing to learn. A prepare with any other ballot preempts it.
 * - `acquire` wins its ballot, commits the value that it learned, and then holds the register. Any number of
 *   `propose` events may follow in sequence, each writing the next version under the same ballot. A
 *   manifest's ballot is the volume's epoch.
 *
 * Invariants
 * 1. `done` reports only committed content: four acceptors have accepted exactly that (ballot, version).
 *    Version 0 means that nothing had ever been committed.
 * 2. Under one ballot, each version is proposed with only one value, and only after the previous version is
 *    committed.
 * 3. A value is proposed only at the lowest ballot, or after four promises and on top of the highest (ballot,
 *    version) that they report. Two proposers never share a ballot, because every attempt draws a new random
 *    writer id.
 */
import { assert, assertNever } from '../base/assert.ts';
import { compareEpochs, type Epoch, NO_EPOCH, sameEpoch } from '../log/epoch.ts';
import type { NodeId } from '../log/lsn.ts';
import type { RegisterAcceptReply, RegisterPrepareReply } from '../messages/registers.ts';
import { COPIES, WRITE_QUORUM } from '../quorum/quorum.ts';
import { sameBytes } from './bytes.ts';

/** The content of a register. An empty register has a null value, version 0 and NO_EPOCH. */
export interface RegisterContent {
  readonly value: Uint8Array | null;
  readonly version: number;
  readonly ballot: Epoch;
}

export type RegisterOperation =
  | { readonly kind: 'peek' }
  | { readonly kind: 'read'; readonly ballot: Epoch }
  | {
      readonly kind: 'change';
      readonly ballot: Epoch;
      /** Returns the next value, or null to leave the register unchanged. The proposer calls it once. */
      readonly change: (current: RegisterContent) => Uint8Array | null;
    }
  | { readonly kind: 'create'; readonly writerId: string; readonly value: Uint8Array }
  | { readonly kind: 'acquire'; readonly ballot: Epoch };

export type ProposerEvent =
  | { readonly kind: 'start' }
  | {
      readonly kind: 'prepare-reply';
      readonly node: NodeId;
      /** The ballot of the request that this reply answers. */
      readonly ballot: Epoch;
      readonly reply: RegisterPrepareReply;
    }
  | {
      readonly kind: 'accept-reply';
      readonly node: NodeId;
      readonly ballot: Epoch;
      readonly version: number;
      readonly reply: RegisterAcceptReply;
    }
  /** The node was unreachable or timed out. `version` is null if the call was a prepare. */
  | {
      readonly kind: 'call-failed';
      readonly node: NodeId;
      readonly ballot: Epoch;
      readonly version: number | null;
    }
  /** Proposes the next version. It is valid only on a held register. */
  | { readonly kind: 'propose'; readonly value: Uint8Array }
  /** Resends a held register's proposal to the nodes that have not accepted it. It must follow `failed`. */
  | { readonly kind: 'retry' };

/**
 * - STALE_EPOCH: a higher ballot preempted this one. Retry above `promised` after a random delay.
 * - NO_QUORUM: fewer than four acceptors responded.
 * - UNDECIDED: a peek found no four acceptors that agree.
 * - CORRUPT: one (ballot, version) has two values.
 */
type ProposerFailure = 'STALE_EPOCH' | 'NO_QUORUM' | 'UNDECIDED' | 'CORRUPT';

export type ProposerEffect =
  | { readonly kind: 'prepare'; readonly node: NodeId; readonly ballot: Epoch }
  | {
      readonly kind: 'accept';
      readonly node: NodeId;
      readonly ballot: Epoch;
      readonly version: number;
      readonly value: Uint8Array;
    }
  | {
      readonly kind: 'done';
      readonly content: RegisterContent;
      /** True when `content` is what this machine proposed (a change, or a held register's value). */
      readonly changed: boolean;
    }
  | {
      readonly kind: 'failed';
      readonly code: ProposerFailure;
      /** The highest ballot that any acceptor reported. */
      readonly promised: Epoch | null;
      /** True if an acceptor may hold the proposed value, so that another proposer could still commit it. */
      readonly outcomeUnknown: boolean;
      readonly message: string;
    };

export type FailedProposal = Extract<ProposerEffect, { kind: 'failed' }>;

type Reply = 'yes' | 'no' | 'unreached';

type Phase =
  | { readonly kind: 'new' }
  | { readonly kind: 'peeking'; readonly replies: Map<NodeId, RegisterPrepareReply> }
  | { readonly kind: 'preparing'; readonly replies: Map<NodeId, RegisterPrepareReply> }
  | {
      readonly kind: 'accepting';
      readonly version: number;
      readonly value: Uint8Array;
      /** False while the proposer commits a value that it learned from the acceptors. */
      readonly isOwn: boolean;
      readonly failed: boolean;
    }
  | { readonly kind: 'held' }
  | { readonly kind: 'ended' };

/** The ballot number of `create`. Every other operation uses a higher one. */
const LOWEST_NUMBER = 0;
const NOTHING: RegisterContent = { value: null, version: 0, ballot: NO_EPOCH };

export class Proposer {
  readonly members: readonly NodeId[];
  readonly #operation: RegisterOperation;
  #phase: Phase = { kind: 'new' };
  /** Each node's response in the current phase. */
  #responses = new Map<NodeId, Reply>();
  #content: RegisterContent = NOTHING;
  #highestPromise: Epoch | null = null;
  #refusals: string[] = [];

  constructor(members: readonly NodeId[], operation: RegisterOperation) {
    assert(
      new Set(members).size === COPIES,
      `a register must have ${COPIES} distinct members: ${members.join(', ')}`,
    );
    if (operation.kind === 'create') assert(operation.writerId !== '', 'NO_EPOCH is not a ballot');
    else if (operation.kind !== 'peek')
      assert(
        operation.ballot.number > LOWEST_NUMBER,
        'the ballot must be above the lowest one, which is reserved for creating a register',
      );
    this.members = [...members];
    this.#operation = operation;
  }

  /** The committed content of a held register, or the last learned content before it is held. */
  get current(): RegisterContent {
    return this.#content;
  }

  step(event: ProposerEvent): readonly ProposerEffect[] {
    switch (event.kind) {
      case 'start':
        return this.#start();
      case 'prepare-reply':
        return this.#onPrepareReply(event.node, event.ballot, event.reply);
      case 'accept-reply':
        return this.#onAcceptReply(event.node, event.ballot, event.version, event.reply);
      case 'call-failed':
        return this.#onCallFailed(event.node, event.ballot, event.version);
      case 'propose':
        assert(this.#phase.kind === 'held', `propose while ${this.#phase.kind}`);
        return this.#propose(this.#content.version + 1, event.value, true);
      case 'retry':
        return this.#retry();
      default:
        return assertNever(event, 'proposer event');
    }
  }

  #start(): readonly ProposerEffect[] {
    assert(this.#phase.kind === 'new', `start while ${this.#phase.kind}`);
    const operation = this.#operation;
    if (operation.kind === 'peek' || operation.kind === 'read') return this.#request('peeking', NO_EPOCH);
    if (operation.kind === 'create') return this.#propose(1, operation.value, true);
    return this.#request('preparing', operation.ballot);
  }

  #request(kind: 'peeking' | 'preparing', ballot: Epoch): readonly ProposerEffect[] {
    this.#phase = { kind, replies: new Map() };
    this.#newRound();
    return this.members.map((node) => ({ kind: 'prepare', node, ballot }));
  }

  #onPrepareReply(node: NodeId, ballot: Epoch, reply: RegisterPrepareReply): readonly ProposerEffect[] {
    const phase = this.#phase;
    if (phase.kind !== 'peeking' && phase.kind !== 'preparing') return [];
    if (!sameEpoch(ballot, this.#requestedBallot(phase.kind)) || !this.#isAwaited(node)) return [];
    this.#noteReply(node, reply.promisedBallot, reply.refusal);
    if (reply.refusal !== null) {
      this.#responses.set(node, 'unreached');
    } else if (phase.kind === 'preparing' && !reply.promised) {
      this.#responses.set(node, 'no');
    } else {
      this.#responses.set(node, 'yes');
      phase.replies.set(node, reply);
    }
    return this.#decideRequesting();
  }

  #onAcceptReply(
    node: NodeId,
    ballot: Epoch,
    version: number,
    reply: RegisterAcceptReply,
  ): readonly ProposerEffect[] {
    const phase = this.#phase;
    if (phase.kind !== 'accepting' || phase.version !== version) return [];
    if (!sameEpoch(ballot, this.#ownBallot()) || this.#responses.get(node) === 'yes' || !this.#isMember(node))
      return [];
    this.#noteReply(node, reply.promisedBallot, reply.refusal);
    if (reply.accepted) this.#responses.set(node, 'yes');
    else this.#responses.set(node, reply.refusal === null ? 'no' : 'unreached');
    return this.#decideAccepting();
  }

  #onCallFailed(node: NodeId, ballot: Epoch, version: number | null): readonly ProposerEffect[] {
    const phase = this.#phase;
    if (!this.#isAwaited(node)) return [];
    if (phase.kind === 'peeking' || phase.kind === 'preparing') {
      if (version !== null || !sameEpoch(ballot, this.#requestedBallot(phase.kind))) return [];
      this.#responses.set(node, 'unreached');
      return this.#decideRequesting();
    }
    if (phase.kind !== 'accepting' || version !== phase.version) return [];
    this.#responses.set(node, 'unreached');
    return this.#decideAccepting();
  }

  /** Decides what to do next. It runs after every event of the peek and prepare phases. */
  #decideRequesting(): readonly ProposerEffect[] {
    const phase = this.#phase;
    if (phase.kind !== 'peeking' && phase.kind !== 'preparing') return [];
    const learned = summarize([...phase.replies.values()]);
    if (learned.conflict)
      return this.#fail('CORRUPT', false, 'two different values have the same ballot and version');
    if (phase.kind === 'peeking') return this.#decidePeek(learned);

    if (this.#count('yes') < WRITE_QUORUM) return this.#failWhenBlocked();
    this.#content = learned.highest;
    // If four promises report the same value, it is committed. Otherwise it must be committed first.
    if (this.#operation.kind === 'change') {
      const next = this.#operation.change(this.#content);
      if (next !== null) return this.#propose(this.#content.version + 1, next, true);
    }
    if (learned.committed !== null || this.#content.value === null) return this.#finish(false);
    return this.#propose(this.#content.version, this.#content.value, false);
  }

  #decidePeek(learned: Summary): readonly ProposerEffect[] {
    if (learned.committed !== null) {
      this.#content = learned.committed;
      return this.#finish(false);
    }
    const awaited = COPIES - this.#responses.size;
    if (learned.largestGroup + awaited >= WRITE_QUORUM) return [];
    if (this.#operation.kind === 'read') return this.#request('preparing', this.#operation.ballot);
    const responded = this.#count('yes');
    if (responded < WRITE_QUORUM)
      return this.#fail('NO_QUORUM', false, `only ${responded} of ${COPIES} responded`);
    return this.#fail('UNDECIDED', false, 'fewer than four acceptors agree');
  }

  #propose(version: number, value: Uint8Array, isOwn: boolean): readonly ProposerEffect[] {
    this.#phase = { kind: 'accepting', version, value: new Uint8Array(value), isOwn, failed: false };
    this.#newRound();
    return this.#acceptEffects(this.members);
  }

  #retry(): readonly ProposerEffect[] {
    const phase = this.#phase;
    assert(phase.kind === 'accepting' && phase.failed, `retry while ${phase.kind}`);
    this.#phase = { ...phase, failed: false };
    const missing = this.members.filter((node) => this.#responses.get(node) !== 'yes');
    for (const node of missing) this.#responses.delete(node);
    this.#refusals = [];
    return this.#acceptEffects(missing);
  }

  #acceptEffects(nodes: readonly NodeId[]): readonly ProposerEffect[] {
    const phase = this.#phase;
    assert(phase.kind === 'accepting', 'accepting');
    const { version, value } = phase;
    const ballot = this.#ownBallot();
    return nodes.map((node) => ({ kind: 'accept', node, ballot, version, value }));
  }

  #decideAccepting(): readonly ProposerEffect[] {
    const phase = this.#phase;
    if (phase.kind !== 'accepting') return [];
    if (this.#count('yes') >= WRITE_QUORUM) {
      this.#content = { value: phase.value, version: phase.version, ballot: this.#ownBallot() };
      return this.#finish(phase.isOwn);
    }
    return phase.failed ? [] : this.#failWhenBlocked();
  }

  #finish(changed: boolean): readonly ProposerEffect[] {
    this.#phase = { kind: this.#operation.kind === 'acquire' ? 'held' : 'ended' };
    return [{ kind: 'done', content: this.#content, changed }];
  }

  #failWhenBlocked(): readonly ProposerEffect[] {
    const lost = this.#count('no') + this.#count('unreached');
    if (COPIES - lost >= WRITE_QUORUM) return [];
    const phase = this.#phase;
    // Even six rejections prove nothing: an acceptor may have accepted the first request, whose response was
    // lost, and rejected the retry.
    const outcomeUnknown = phase.kind === 'accepting' && phase.isOwn;
    const doing = phase.kind === 'accepting' ? 'accepted' : 'promised';
    const detail = this.#refusals.length === 0 ? '' : ` (${this.#refusals.join('; ')})`;
    const message = `${this.#count('yes')} of ${COPIES} ${doing}, ${lost} did not${detail}`;
    return this.#fail(this.#count('no') > 0 ? 'STALE_EPOCH' : 'NO_QUORUM', outcomeUnknown, message);
  }

  #fail(code: ProposerFailure, outcomeUnknown: boolean, message: string): readonly ProposerEffect[] {
    const phase = this.#phase;
    const mayRetry = phase.kind === 'accepting' && phase.isOwn && this.#operation.kind === 'acquire';
    this.#phase = mayRetry ? { ...phase, failed: true } : { kind: 'ended' };
    return [{ kind: 'failed', code, promised: this.#highestPromise, outcomeUnknown, message }];
  }

  #newRound(): void {
    this.#responses = new Map();
    this.#refusals = [];
  }

  #noteReply(
    node: NodeId,
    promised: Epoch | null,
    refusal: { readonly code: string; readonly promised: Epoch | null } | null,
  ): void {
    for (const reported of [promised, refusal?.promised ?? null]) {
      if (reported === null) continue;
      if (this.#highestPromise === null || compareEpochs(reported, this.#highestPromise) > 0)
        this.#highestPromise = reported;
    }
    if (refusal !== null) this.#refusals.push(`${node}: ${refusal.code}`);
  }

  #isMember(node: NodeId): boolean {
    return this.members.includes(node);
  }

  #isAwaited(node: NodeId): boolean {
    return this.#isMember(node) && !this.#responses.has(node);
  }

  #count(response: Reply): number {
    let count = 0;
    for (const given of this.#responses.values()) if (given === response) count += 1;
    return count;
  }

  #requestedBallot(phase: 'peeking' | 'preparing'): Epoch {
    return phase === 'peeking' ? NO_EPOCH : this.#ownBallot();
  }

  #ownBallot(): Epoch {
    const operation = this.#operation;
    assert(operation.kind !== 'peek', 'a peek has no ballot');
    return operation.kind === 'create'
      ? { number: LOWEST_NUMBER, writerId: operation.writerId }
      : operation.ballot;
  }
}

/** Returns the committed content that the peeks of distinct acceptors prove, or null if no four agree. */
export function agreedContent(peeks: readonly RegisterPrepareReply[]): RegisterContent | null {
  const { committed, conflict } = summarize(peeks.filter(({ refusal }) => refusal === null));
  return conflict ? null : committed;
}

interface Summary {
  /** The accepted content with the highest (ballot, version). */
  readonly highest: RegisterContent;
  /** The content, possibly empty, on which four acceptors agree, or null if no four do. */
  readonly committed: RegisterContent | null;
  readonly largestGroup: number;
  /** One (ballot, version) with two values was seen. */
  readonly conflict: boolean;
}

function summarize(replies: readonly RegisterPrepareReply[]): Summary {
  const groups: { readonly content: RegisterContent; count: number }[] = [];
  let conflict = false;
  for (const reply of replies) {
    const content = contentOf(reply);
    const group = groups.find((other) => compareContent(other.content, content) === 0);
    if (group === undefined) {
      groups.push({ content, count: 1 });
      continue;
    }
    group.count += 1;
    conflict ||= !sameBytes(group.content.value ?? new Uint8Array(0), content.value ?? new Uint8Array(0));
  }
  const highest = groups.reduce(
    (best, { content }) => (compareContent(content, best) > 0 ? content : best),
    NOTHING,
  );
  const committed = groups.find((group) => group.count >= WRITE_QUORUM)?.content ?? null;
  const largestGroup = groups.reduce((largest, { count }) => Math.max(largest, count), 0);
  return { highest, committed, largestGroup, conflict };
}

function contentOf(reply: RegisterPrepareReply): RegisterContent {
  if (reply.acceptedBallot === null) return NOTHING;
  return { value: reply.acceptedValue, version: reply.acceptedVersion, ballot: reply.acceptedBallot };
}

function compareContent(a: RegisterContent, b: RegisterContent): number {
  const byBallot = compareEpochs(a.ballot, b.ballot);
  return byBallot !== 0 ? byBallot : a.version - b.version;
}
