/**
 * Ends the connections and responses of a bound token when it is revoked, or can no longer be confirmed.
 *
 * Invariant: a lookup that finds a name's next tenant ends the watches of the previous one before it returns, so no
 * response carries data of the volume that it found.
 */
import type { Binding } from '../../../src/access/binding.ts';
import { deadlinesOf } from '../../../src/base/deadlines.ts';
import { DEFAULT_COMMIT_TIMEOUT_MS } from '../../../src/base/limits.ts';
import type { Timer } from '../../../src/env/env.ts';
import type { VolumeId } from '../../../src/log/lsn.ts';
import { TENANT_TERM_MS, tokenRevoked } from '../../../src/register/tenant.ts';
import { type TokenChecks, type TokenContext, tokenUnconfirmed } from './token-checks.ts';

const TICK_MS = 100;
/**
 * A watch ends when its token has been unconfirmed for this long, times the deadline factor. SQL waits like a commit,
 * because its connection starts no batch and sends no row meanwhile (guarded-connection.ts).
 */
const UNCONFIRMED_MS = { stream: 1_000, sql: DEFAULT_COMMIT_TIMEOUT_MS };

export type WatchKind = keyof typeof UNCONFIRMED_MS;

interface Watch {
  readonly binding: Binding;
  readonly tenant: VolumeId;
  readonly onEnd: (error: Error) => void;
  readonly kind: WatchKind;
}

export class TokenWatches {
  readonly #context: TokenContext;
  readonly #checks: TokenChecks;
  readonly #byName = new Map<string, Set<Watch>>();
  /** The watches that a fresh cache of tenants does not cover. While it is fresh, a tick visits no others. */
  readonly #uncached = new Set<Watch>();
  /** The watches that await a confirmation, with the ticks that they have left. A stall uses up only one. */
  readonly #ticksLeft = new Map<Watch, number>();
  #timer: Timer | null = null;
  #tickedAtMs = 0;
  #stalledAtMs = Number.NEGATIVE_INFINITY;

  constructor(context: TokenContext, checks: TokenChecks) {
    this.#context = context;
    this.#checks = checks;
    context.directory.tenants.onChange((name, tenant) => {
      for (const watch of this.#byName.get(name) ?? [])
        if (tenant?.id !== watch.tenant) this.#end(watch, tokenRevoked(name));
      this.review(name);
    });
  }

  /** Call it right after the check that returned `tenant`. Returns the function that stops watching. */
  add(binding: Binding, tenant: VolumeId, onEnd: Watch['onEnd'], kind: WatchKind = 'stream'): () => void {
    const watch: Watch = { binding, tenant, onEnd, kind };
    this.#byName.getOrInsert(binding.name, new Set()).add(watch);
    if (this.#timer === null) {
      this.#tickedAtMs = this.#context.clock.now().monotonicMs;
      this.#timer = this.#context.timers.every(TICK_MS, () => this.#tick());
    }
    this.#examine(watch, this.#context.clock.now().monotonicMs);
    return () => void this.#remove(watch);
  }

  /** Examines the watches of a name whose tokens may have changed. */
  review(name: string): void {
    for (const watch of this.#byName.get(name) ?? []) {
      if (this.#checks.isRevoked(watch.binding)) this.#end(watch, tokenRevoked(name));
      else this.#uncached.add(watch);
    }
  }

  close(): void {
    this.#timer?.cancel();
    this.#timer = null;
  }

  #tick(): void {
    const { clock, directory } = this.#context;
    const nowMs = clock.now().monotonicMs;
    if (nowMs - this.#tickedAtMs > 2 * TICK_MS) this.#stalledAtMs = nowMs;
    this.#tickedAtMs = nowMs;
    for (const [watch, ticks] of this.#ticksLeft) {
      if (this.#checks.peek(watch.binding) !== null) this.#ticksLeft.delete(watch);
      else if (ticks > 1 || this.#stalledAtMs === nowMs) this.#ticksLeft.set(watch, ticks - 1);
      else this.#end(watch, tokenUnconfirmed(watch.binding.name));
    }
    const due = directory.tenants.isFresh() ? [this.#uncached] : this.#byName.values();
    for (const watches of due) for (const watch of watches) this.#examine(watch, this.#stalledAtMs);
    if (this.#byName.size === 0) this.close();
  }

  /** Starts a confirmation if one is needed. Its time limit runs from `sinceMs`, unless that is more than a term ago. */
  #examine(watch: Watch, sinceMs: number): void {
    const { directory, clock, timers } = this.#context;
    const { binding } = watch;
    const isValid = this.#checks.peek(binding) !== null;
    const tokens = directory.tenants.known(binding.name)?.tokens;
    if (isValid && tokens?.identity === binding.identity && tokens.isGlobal !== true)
      this.#uncached.delete(watch);
    else this.#uncached.add(watch);
    if (isValid || this.#ticksLeft.has(watch)) return;
    const spentMs = Math.min(TENANT_TERM_MS + TICK_MS, clock.now().monotonicMs - sinceMs);
    this.#ticksLeft.set(watch, (UNCONFIRMED_MS[watch.kind] * deadlinesOf(timers).factor - spentMs) / TICK_MS);
    this.#checks.recheck(binding).then(
      () => this.#ticksLeft.delete(watch),
      (error: Error) => this.#end(watch, error),
    );
  }

  #end(watch: Watch, error: Error): void {
    if (this.#remove(watch)) watch.onEnd(error);
  }

  #remove(watch: Watch): boolean {
    const watches = this.#byName.get(watch.binding.name);
    if (watches?.delete(watch) !== true) return false;
    if (watches.size === 0) this.#byName.delete(watch.binding.name);
    this.#uncached.delete(watch);
    this.#ticksLeft.delete(watch);
    return true;
  }
}
