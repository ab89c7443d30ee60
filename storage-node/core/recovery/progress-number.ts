/**
 * A node's progress number rises whenever its quiet segments have taken records. Peers remember it in place of those
 * segments' watermarks. One number suffices to detect a rollback, because any loss makes the whole node suspect.
 *
 * Invariants
 * 1. The number is durable, after the records that it stands for, before a peer gets it.
 * 2. A remembered number is compared with the one that the disk had at the start. So a peer gets no number of this
 *    incarnation until it has told the one that it remembers (memory-exchange.ts).
 */
import type { DurableOp } from '../api/effects.ts';
import { HARD_STATE } from '../api/keys.ts';
import { encodeText } from '../api/values.ts';

export class ProgressNumber {
  #value = 0;
  /** The highest number of earlier incarnations that is on the disk, or already known to be lost. */
  #accountedFor = 0;
  #recalled = 0;

  get value(): number {
    return this.#value;
  }

  /** True if a peer remembers progress that this node has lost. */
  get isRolledBack(): boolean {
    return this.#recalled > this.#accountedFor;
  }

  load(stored: number): void {
    this.#value = stored;
    this.#accountedFor = stored;
  }

  /** Takes the number that a peer remembers from before this start. */
  recall(remembered: number): void {
    this.#recalled = Math.max(this.#recalled, remembered);
  }

  /** Continues above what the peers remember. Persist it together with the node's suspicion. */
  acceptLoss(): DurableOp {
    this.#accountedFor = this.#recalled;
    this.#value = Math.max(this.#value, this.#recalled);
    return this.advance();
  }

  advance(): DurableOp {
    this.#value += 1;
    return { kind: 'guard', key: HARD_STATE.progress, value: encodeText(String(this.#value)) };
  }
}
