/**
 * Runs an assignment's two sides in every order, without threads. Each step contains at most one atomic operation, so these are
 * all the orders that two threads can produce. The SQL thread may also stop for good after any step.
 */
import { Assignment, AssignmentClaim } from '../../../compute-node/engine/pool/assignment.ts';
import { assert } from '../../../src/base/assert.ts';

const MESSAGES = 3;

class World {
  readonly assignment = new Assignment<number>();
  readonly claim = new AssignmentClaim(this.assignment.cell);
  sent = 0;
  readonly inbox: number[] = [];
  readonly ran: number[] = [];
  readonly posts: { readonly taken: number; readonly rest: number | null }[] = [];
  readonly confirmed: number[] = [];
  thread: 'idle' | 'claimed' | 'ran' | 'rested' | 'tidying' | 'abandoning' | 'released' | 'stopped' = 'idle';
  rest: number | null = null;
  acknowledged = 0;
  isCondemned = false;
  outcome: 'revoked' | ReturnType<Assignment<number>['end']> | null = null;
  resent: readonly number[] = [];

  /** Returns the steps that are possible now. */
  steps(): (() => void)[] {
    const condemn = (): void => {
      this.isCondemned ||= this.assignment.condemn();
    };
    const afterEnd = this.outcome === 'claimed' || this.outcome === 'tidying' ? [condemn] : [];
    return [...(this.outcome === null ? this.#mainSteps() : afterEnd), ...this.#threadSteps()];
  }

  #mainSteps(): (() => void)[] {
    const send = (): void => {
      this.assignment.add(this.sent);
      this.inbox.push(this.sent++);
    };
    const receive = (): void => {
      const { taken, rest } = this.posts.shift()!;
      this.confirmed.push(...this.assignment.confirm(taken));
      if (rest !== null) this.assignment.acknowledge(rest);
      this.acknowledged = rest ?? this.acknowledged;
    };
    const revoke = (): void => {
      if (this.assignment.revoke()) [this.outcome, this.resent] = ['revoked', this.assignment.unconfirmed];
      else
        assert(this.thread !== 'idle' || this.posts.length > 0, 'an assignment at rest could not be revoked');
    };
    const end = (): void => {
      this.outcome = this.assignment.end();
      const isInUse = this.thread === 'claimed' || this.thread === 'ran';
      assert((this.outcome === 'claimed') === isInUse, 'the wrong thread would be terminated');
    };
    return [
      revoke,
      end,
      ...(this.sent < MESSAGES ? [send] : []),
      ...(this.posts.length > 0 ? [receive] : []),
    ];
  }

  #threadSteps(): (() => void)[] {
    const step = (next: () => World['thread']) => (): void => {
      this.thread = next();
    };
    const run = step(() => {
      this.ran.push(this.inbox.shift()!);
      return 'ran';
    });
    const post = (rest: number | null) =>
      step(() => {
        this.posts.push({ taken: this.ran.length, rest });
        return rest === null ? 'claimed' : 'idle';
      });
    const rest = step(() => {
      this.rest = this.claim.rest();
      return this.rest === null ? 'abandoning' : 'rested';
    });
    const claim = step(() => (this.claim.claim() ? 'claimed' : 'idle'));
    const beginTidying = step(() => (this.claim.beginTidying() ? 'tidying' : 'idle'));
    // Its second operation follows only an end, after which the first fails in any order.
    const endTidying = step(() => (this.claim.endTidying() ? 'idle' : 'stopped'));
    const nextTurn = step(() => (this.claim.hasEnded ? 'abandoning' : 'claimed'));
    const release = step(() => (this.claim.release() ? 'released' : 'stopped'));
    const hasMessage = this.inbox.length > 0;
    const hasPostedOutput = this.posts.at(-1)?.rest === null || !this.assignment.isAtRest;
    return {
      idle: [beginTidying, ...(hasMessage ? [claim] : [])],
      claimed: [nextTurn, ...(hasMessage ? [run] : []), ...(hasPostedOutput && !hasMessage ? [rest] : [])],
      ran: [post(null), rest, ...(hasMessage ? [run] : [])],
      rested: [post(this.rest)],
      tidying: [endTidying],
      abandoning: [release],
      released: [],
      stopped: [],
    }[this.thread];
  }

  check(): void {
    const { outcome, thread } = this;
    const isTouching = ['claimed', 'ran', 'tidying', 'abandoning'].includes(thread);
    if (outcome === 'revoked' || outcome === 'free')
      assert(!isTouching, 'a thread touches a volume that has left');
    if (this.isCondemned)
      assert(isTouching || thread === 'stopped', 'a thread that is being terminated went on');
    else if (outcome === 'tidying' || outcome === 'claimed')
      assert(this.assignment.isReleased !== isTouching, 'the release of an assignment was misjudged');
    if (outcome !== 'revoked') return;
    const all = Array.from({ length: this.sent }, (_, i) => i);
    assert(String([...this.ran, ...this.resent]) === String(all), 'a message was lost or ran twice');
    assert(this.posts.length === 0 && thread === 'idle', 'output was lost');
  }
}

/** Returns the number of states and the ways in which the assignment was given up. Throws at the first violation. */
export function exploreAssignment(): {
  readonly states: number;
  readonly outcomes: ReadonlySet<string | null>;
} {
  const seen = new Set<string>();
  const outcomes = new Set<string | null>();
  const paths: number[][] = [[]];
  for (const path of paths) {
    const world = new World();
    for (const choice of path) world.steps()[choice]!();
    world.check();
    const key = JSON.stringify([world, world.assignment.isAtRest]);
    if (seen.has(key)) continue;
    seen.add(key);
    outcomes.add(world.outcome);
    for (const choice of world.steps().keys()) paths.push([...path, choice]);
  }
  return { states: seen.size, outcomes };
}
