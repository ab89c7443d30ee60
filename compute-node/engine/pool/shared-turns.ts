/**
 * Decides when volumes that cannot rest take turns in one thread, and in which. Such volumes can stall or fail together,
 * so each has its own thread while they are few. Many would cost a move for each transaction, and 20 MiB for each thread.
 *
 * Invariants
 * 1. Only work that is expected to keep a thread is sent to a shared one, unless it can get no other.
 * 2. The last thread that is open to other work does not become shared.
 * 3. No volume is invited while all that are open could have their own threads.
 */
import { least, type SqlThread, type WriterThreads } from './sql-thread.ts';

/** Volumes share threads once more than this many keep or want one. Those in settled threads do not count. */
export const OWN_THREADS = 8;
/** Sharing goes on for this long after the count has fallen. */
const CROWDED_MS = 2_000;
/** The volumes are divided among this many threads, or half as many as there are cores if that is more. */
const SHARED_THREADS = 4;
/** A thread takes no more volumes than this while others are still to start. */
const FIRST_GUESTS = 48;
/** A volume stays in its thread unless that has this many more than twice the volumes of another. */
const IMBALANCE = 8;
/** A thread whose current turn has lasted this long gets no further volumes. */
const STALLED_MS = 150;

export class SharedTurns {
  readonly #threads: WriterThreads;
  #crowdedUntilMs = Number.NEGATIVE_INFINITY;

  constructor(threads: WriterThreads) {
    this.#threads = threads;
  }

  get isCrowded(): boolean {
    return this.#threads.mayShare && performance.now() < this.#crowdedUntilMs;
  }

  /** Counts the volumes that keep or want a thread. `unassigned` of them have no assignment yet. */
  count(unassigned: number): void {
    const { writers, limits } = this.#threads;
    let volumes = unassigned;
    let available = limits.maxSqlThreads - 1;
    for (const thread of writers) {
      if (thread.isSettled) available -= 1;
      else volumes += thread.reservations.size;
    }
    if (volumes > Math.max(1, Math.min(OWN_THREADS, available)))
      this.#crowdedUntilMs = performance.now() + CROWDED_MS;
  }

  /** Returns the thread for a volume that is going to keep it, 'later' if one is starting, or null if none suits. */
  choose(home: SqlThread | null, nowMs: number): SqlThread | 'later' | null {
    const { writers, limits, canGrow } = this.#threads;
    const suitable = writers.filter(
      (thread) =>
        takesTurns(thread, nowMs) &&
        !thread.isDraining &&
        thread.exclusiveAssignments.size === 0 &&
        !(thread.isSettled && canGrow),
    );
    const shared = suitable.filter(({ isShared }) => isShared);
    const wanted = Math.min(limits.maxSqlThreads - 1, Math.max(SHARED_THREADS, limits.cores >> 1));
    const further = shared.length < wanted ? candidateAmong(suitable) : undefined;
    if (further !== undefined) {
      further.isShared = true;
      shared.push(further);
    }
    const isGrowing = shared.length < wanted && canGrow;
    if (isGrowing && further === undefined) this.#threads.grow(1);
    const emptiest = least(shared, ({ guests }) => guests.size);
    if (emptiest === undefined) return null;
    const fewest = emptiest.guests.size;
    if (isGrowing && fewest >= FIRST_GUESTS) return 'later';
    return home !== null && shared.includes(home) && home.guests.size <= 2 * fewest + IMBALANCE
      ? home
      : emptiest;
  }

  /** Returns the thread for a volume that can get none of its own, or null if all are stalled. */
  lastResort(home: SqlThread | null, nowMs: number): SqlThread | null {
    const running = this.#threads.writers.filter((thread) => takesTurns(thread, nowMs));
    const preferred = running.filter(({ exclusiveAssignments }) => exclusiveAssignments.size === 0);
    const suitable = preferred.length > 0 ? preferred : running;
    const emptiest = least(suitable, ({ claims, guests }) => claims + guests.size);
    if (emptiest === undefined) return null;
    return home !== null && suitable.includes(home) && home.claims <= emptiest.claims + 1 ? home : emptiest;
  }

  /** Opens the shared threads to all work again once they are not needed. */
  tick(): void {
    if (this.isCrowded) return;
    for (const thread of this.#threads.writers)
      if (thread.guests.size === 0 && !thread.isSlow) thread.isShared = false;
  }
}

export function takesTurns(thread: SqlThread, nowMs: number): boolean {
  return thread.takesAssignments && thread.turnMs(nowMs) < STALLED_MS;
}

/** Returns a thread that could become shared. It is never one that a long batch, an import or a merge keeps. */
function candidateAmong(threads: readonly SqlThread[]): SqlThread | undefined {
  const unshared = threads.filter(({ isShared }) => !isShared);
  const open = unshared.filter(({ isSlow }) => !isSlow);
  return (
    unshared.find(({ isKeptAsExpected }) => isKeptAsExpected) ??
    (open.length > 1 ? open.find(({ isClaimed }) => !isClaimed) : undefined)
  );
}
