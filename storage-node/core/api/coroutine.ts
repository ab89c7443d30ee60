/**
 * Coroutines (`Coroutine`): multi-step work that waits for the store or a peer, written as pure generators. A
 * coroutine yields what it waits for and is resumed with the result. The runner turns each wait into an
 * effect with a token, and each event with that token into a result. The core therefore has no Promise, and a
 * simulator can interleave anything between two steps.
 *
 * Any state may change between two steps, so a coroutine must recheck what it depends on.
 */
import { assert } from '../../../src/base/assert.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import type { KvEntries, KvEntry, KvRange } from '../../../src/env/env.ts';
import type { NodeId } from '../../../src/log/lsn.ts';
import type { CoreEffect, PeerReply, PeerRequest, Token } from './effects.ts';
import { restOf } from './keys.ts';
import type { StoreOp, StoreRange } from './rows.ts';

export type Wait =
  | { readonly kind: 'query'; readonly queries: readonly StoreRange[]; readonly isOfWritten: boolean }
  /** With `isBehindDisk`, the pause lasts until all earlier persists are durable. */
  | { readonly kind: 'pause'; readonly isBehindDisk: boolean; readonly givesWay: boolean }
  | { readonly kind: 'write'; readonly ops: readonly StoreOp[]; readonly isDurable: boolean }
  /** With `isBehindDisk`, the call waits for earlier persists. Calls that report local state need this. */
  | {
      readonly kind: 'call';
      readonly peer: NodeId;
      readonly request: PeerRequest;
      readonly isBehindDisk: boolean;
    }
  /** A call in two halves, between which the coroutine does other work. */
  | { readonly kind: 'send'; readonly peer: NodeId; readonly request: PeerRequest; readonly call: SentCall }
  | { readonly kind: 'receive'; readonly call: SentCall };

/** The runner fills it in. A coroutine may drop it without waiting for the reply. */
export interface SentCall {
  reply: Reply | null;
  receiver: Coroutine<void> | null;
}

export type Reply =
  | { readonly kind: 'results'; readonly results: readonly KvEntries[] }
  | { readonly kind: 'written' }
  | { readonly kind: 'resumed' }
  | { readonly kind: 'reply'; readonly reply: PeerReply }
  | { readonly kind: 'failed'; readonly message: string };

export type Coroutine<Result> = Generator<Wait, Result, Reply>;

export type Entries = readonly KvEntry[];

interface ReadOptions {
  /** True if the read needs only completed `writeStore` calls, and so does not wait for writes in flight. */
  readonly isOfWritten?: boolean;
}

/** Reads several ranges in one query and returns the results in the same order. */
export function* readRanges(
  ranges: readonly StoreRange[],
  { isOfWritten = false }: ReadOptions = {},
): Coroutine<readonly KvEntries[]> {
  if (ranges.length === 0) return [];
  const reply = yield { kind: 'query', queries: ranges, isOfWritten };
  assert(
    reply.kind === 'results' && reply.results.length === ranges.length,
    'every query must have a result',
  );
  return reply.results;
}

export function* readRange(range: StoreRange, options?: ReadOptions): Coroutine<KvEntries> {
  return (yield* readRanges([range], options))[0] as KvEntries;
}

/** Runs read-only coroutines in lockstep, combining their next reads into one store query. */
export function* together(coroutines: readonly Coroutine<void>[]): Coroutine<void> {
  let running = coroutines.map((coroutine) => ({ coroutine, step: coroutine.next() }));
  for (;;) {
    const waiting = running.flatMap(({ coroutine, step }) => {
      if (step.done) return [];
      assert(step.value.kind === 'query', 'coroutines that run together may only yield queries');
      return [{ coroutine, queries: step.value.queries, isOfWritten: step.value.isOfWritten }];
    });
    if (waiting.length === 0) return;
    const reply = yield {
      kind: 'query',
      queries: waiting.flatMap(({ queries }) => queries),
      isOfWritten: waiting.every(({ isOfWritten }) => isOfWritten),
    };
    assert(reply.kind === 'results', 'a query must resume with results');
    let from = 0;
    running = waiting.map(({ coroutine, queries }) => {
      const results = reply.results.slice(from, from + queries.length);
      from += queries.length;
      return { coroutine, step: coroutine.next({ kind: 'results', results }) };
    });
  }
}

export interface Portion {
  readonly entries: Entries;
  /** The total size of the values. */
  readonly bytes: number;
  /** The unread part of the range, or null if the range is exhausted. */
  readonly rest: KvRange | null;
}

/**
 * Reads entries from the start of `range`, stopping at `limit` entries or once their values reach
 * `enoughBytes`. Also returns the rest of the range.
 */
export function* readPortion(
  range: StoreRange,
  limit: number,
  enoughBytes = Number.POSITIVE_INFINITY,
): Coroutine<Portion> {
  const entries = yield* readRange({ ...range, limit, enoughBytes });
  const bytes = entries.reduce((sum, { value }) => sum + value.length, 0);
  return { entries, bytes, rest: restOf(range, entries) };
}

/** Writes an atomic, unjournaled background batch. It is in the store when the coroutine resumes. */
export function* writeStore(ops: readonly StoreOp[]): Coroutine<void> {
  if (ops.length === 0) return;
  const reply = yield { kind: 'write', ops, isDurable: false };
  assert(reply.kind === 'written', 'a write must resume with its completion');
}

/** Like `writeStore`, but also flushes: on return, this write and all earlier ones survive a crash. */
export function* writeStoreDurably(ops: readonly StoreOp[]): Coroutine<void> {
  const reply = yield { kind: 'write', ops, isDurable: true };
  assert(reply.kind === 'written', 'a write must resume with its completion');
}

/** Yields so that pending events are handled first. With `givesWay`, it lasts longer while the node is serving. */
export function* pause({ isBehindDisk = false, givesWay = false } = {}): Coroutine<void> {
  const reply = yield { kind: 'pause', isBehindDisk, givesWay };
  assert(reply.kind === 'resumed', 'a pause must resume with its completion');
}

/** Waits until everything persisted so far is synced to the journal. */
export function journaled(): Coroutine<void> {
  return pause({ isBehindDisk: true });
}

/** Calls a peer and returns its reply. Throws UNAVAILABLE if there is none. */
export function* callPeer(
  peer: NodeId,
  request: PeerRequest,
  { isBehindDisk = false } = {},
): Coroutine<PeerReply> {
  return peerReplyOf(yield { kind: 'call', peer, request, isBehindDisk });
}

/** Calls a peer without waiting. `receiveFromPeer` returns the reply. */
export function* sendToPeer(peer: NodeId, request: PeerRequest): Coroutine<SentCall> {
  const call = { reply: null, receiver: null };
  yield { kind: 'send', peer, request, call };
  return call;
}

/** Throws UNAVAILABLE if there is no reply. */
export function* receiveFromPeer(call: SentCall): Coroutine<PeerReply> {
  return peerReplyOf(call.reply ?? (yield { kind: 'receive', call }));
}

function peerReplyOf(reply: Reply): PeerReply {
  if (reply.kind === 'failed') throw new TidemarkError('UNAVAILABLE', reply.message);
  assert(reply.kind === 'reply', 'a call must resume with a reply');
  return reply.reply;
}

/**
 * Runs a node's coroutines. Each coroutine handles its own errors; an error that escapes is a bug or stops
 * the node.
 */
export class CoroutineRunner {
  readonly #emit: (effect: CoreEffect) => void;
  readonly #waiting = new Map<Token, Coroutine<void>>();
  readonly #sent = new Map<Token, SentCall>();
  #nextToken: Token = 1;

  constructor(emit: (effect: CoreEffect) => void) {
    this.#emit = emit;
  }

  run(coroutine: Coroutine<void>): void {
    this.#advance(coroutine, coroutine.next());
  }

  /** Resumes the coroutine that waits for `token`. Ignores unknown tokens, as a driver may report twice. */
  resume(token: Token, reply: Reply): void {
    const call = this.#sent.get(token);
    const coroutine = call?.receiver ?? this.#waiting.get(token);
    if (call !== undefined) call.reply = reply;
    this.#sent.delete(token);
    this.#waiting.delete(token);
    if (coroutine !== undefined) this.#advance(coroutine, coroutine.next(reply));
  }

  #advance(coroutine: Coroutine<void>, step: IteratorResult<Wait, void>): void {
    if (step.done) return;
    const wait = step.value;
    if (wait.kind === 'receive') {
      wait.call.receiver = coroutine;
      return;
    }
    const token = this.#nextToken++;
    if (wait.kind === 'send') this.#sent.set(token, wait.call);
    else this.#waiting.set(token, coroutine);
    switch (wait.kind) {
      case 'send':
        this.#emit({ kind: 'call', token, peer: wait.peer, request: wait.request });
        this.#advance(coroutine, coroutine.next({ kind: 'resumed' }));
        return;
      case 'query':
        this.#emit({ kind: 'query', token, queries: wait.queries, isOfWritten: wait.isOfWritten });
        return;
      case 'pause':
        this.#emitBehind(wait.isBehindDisk, {
          kind: 'pause',
          token,
          ...(wait.givesWay && { givesWay: true }),
        });
        return;
      case 'write':
        this.#emit({ kind: 'write', token, ops: wait.ops, isDurable: wait.isDurable });
        return;
      case 'call':
        this.#emitBehind(wait.isBehindDisk, { kind: 'call', token, peer: wait.peer, request: wait.request });
        return;
    }
  }

  #emitBehind(isBehindDisk: boolean, effect: CoreEffect): void {
    this.#emit(isBehindDisk ? { kind: 'persist', ops: [], whenDurable: [effect] } : effect);
  }
}
