/**
 * Tracks a segment's log in the store: its approximate size, which coalescing rounds can be redone from it,
 * and how much has been collected. Sizes are running sums, because scanning the entries would cost too much.
 */
import { type Lsn, NO_LSN } from '../../../src/log/lsn.ts';

/** A coalescing round that recovery could go back to: the log still has its records. */
export interface CachedRound {
  readonly endLsn: Lsn;
  /** The approximate size of the round's records. */
  readonly logBytes: number;
}

/** A deleted range of the log whose space the store has not yet reclaimed. */
export interface DeletedLog {
  readonly afterLsn: Lsn;
  readonly throughLsn: Lsn;
  readonly bytes: number;
}

const MAX_PAST_ROUNDS = 256;

export class StoredLog {
  #rounds: readonly CachedRound[] = [];
  #neededFrom: Lsn = NO_LSN;
  #spareThrough: Lsn = NO_LSN;
  #lostThrough: Lsn = NO_LSN;
  /** Forgotten rounds whose records are believed to be still in the log. They serve only to estimate size. */
  #pastRounds: CachedRound[] = [];
  #bytes = 0;
  #collected: Lsn = NO_LSN;
  #unreclaimedBytes = 0;
  #reclaimed: Lsn = NO_LSN;

  get bytes(): number {
    return this.#bytes;
  }
  /** The remembered rounds, oldest first. */
  get rounds(): readonly CachedRound[] {
    return this.#rounds;
  }
  /** The start of the oldest remembered round. No round needs the log up to this LSN to be redone. */
  get neededFrom(): Lsn {
    return this.#neededFrom;
  }
  /** The flushed value of `neededFrom`, which no crash can undo. The log up to it may be deleted. */
  get spareThrough(): Lsn {
    return this.#spareThrough;
  }
  /** The size of the log that no round needs but that cannot be deleted before a flush. */
  get unflushedGarbageBytes(): number {
    return logBytesOf(this.#pastRounds.filter(({ endLsn }) => endLsn > this.#spareThrough));
  }
  /** The size of the log that forgetting all rounds and a flush would release. */
  get releasableBytes(): number {
    return logBytesOf(this.#rounds) + this.unflushedGarbageBytes;
  }
  /**
   * Page entries between the coalesced LSN and this LSN are leftovers of rounds that followed a lost round.
   * Each page's leftovers are replaced when the page is next coalesced.
   */
  get lostThrough(): Lsn {
    return this.#lostThrough;
  }
  /** The LSN up to which the log is deleted or being deleted, as far as is known since startup. */
  get collected(): Lsn {
    return this.#collected;
  }

  /** Accounts for a newly stored chunk. */
  grow(bytes: number): void {
    this.#bytes += bytes;
  }

  /** Records a store flush at which `neededFrom` was `throughLsn`. */
  spare(throughLsn: Lsn): void {
    this.#spareThrough = Math.max(this.#spareThrough, throughLsn) as Lsn;
  }

  /** Returns what `neededFrom` would be without the oldest `count` rounds. */
  neededWithout(count: number): Lsn {
    return this.#rounds[count - 1]?.endLsn ?? this.#neededFrom;
  }

  /** Adds a round and forgets the oldest `forgotten` rounds. */
  remember(round: CachedRound, forgotten: number): void {
    this.#neededFrom = this.neededWithout(forgotten);
    this.#pastRounds.push(...this.#rounds.slice(0, forgotten));
    if (this.#pastRounds.length > MAX_PAST_ROUNDS) {
      const [one, next] = this.#pastRounds.splice(0, 2) as [CachedRound, CachedRound];
      this.#pastRounds.unshift({ endLsn: next.endLsn, logBytes: one.logBytes + next.logBytes });
    }
    this.#rounds = this.#rounds.slice(forgotten).concat(round);
  }

  /** Forgets all rounds. The caller has flushed them. */
  forgetRounds(): void {
    this.#neededFrom = this.neededWithout(this.#rounds.length);
    this.#pastRounds.push(...this.#rounds);
    this.#rounds = [];
  }

  /** Loads the state at startup. `bytes` is the last recorded size. */
  load(rounds: readonly CachedRound[], neededFrom: Lsn, lostThrough: Lsn, bytes: number): void {
    this.#rounds = rounds;
    this.#neededFrom = neededFrom;
    this.#spareThrough = neededFrom;
    this.#lostThrough = lostThrough;
    this.#pastRounds = [{ endLsn: neededFrom, logBytes: Math.max(0, bytes - logBytesOf(rounds)) }];
    this.#bytes = bytes;
  }

  /** Resets the rounds, because the pages up to `throughLsn` were copied rather than coalesced. */
  rebase(throughLsn: Lsn): void {
    this.#rounds = [];
    this.#neededFrom = throughLsn;
    this.#spareThrough = throughLsn;
    this.#lostThrough = NO_LSN;
  }

  /**
   * Must be called before any deletion, so that the log scrub does not mistake collected chunks for lost ones
   * (scrub/log-scrub.ts).
   */
  beginCollecting(throughLsn: Lsn): void {
    this.#collected = throughLsn;
  }

  /** Updates the size after a deletion. `heldBytes` is the part of the remaining log that is in memory. */
  endCollecting(heldBytes: number): void {
    const before = this.#bytes;
    this.#pastRounds = this.#pastRounds.filter(({ endLsn }) => endLsn > this.#collected);
    const left = logBytesOf(this.#pastRounds) + logBytesOf(this.#rounds) + heldBytes;
    this.#bytes = Math.min(before, left);
    this.#unreclaimedBytes += before - this.#bytes;
  }

  /** Returns the range deleted since the last result, for reclaiming, once it amounts to `leastBytes`. */
  takeDeleted(leastBytes: number): DeletedLog | null {
    if (this.#unreclaimedBytes < leastBytes) return null;
    const deleted = {
      afterLsn: this.#reclaimed,
      throughLsn: this.#collected,
      bytes: this.#unreclaimedBytes,
    };
    this.#unreclaimedBytes = 0;
    this.#reclaimed = this.#collected;
    return deleted;
  }
}

function logBytesOf(rounds: readonly CachedRound[]): number {
  return rounds.reduce((sum, { logBytes }) => sum + logBytes, 0);
}
