/**
 * Sets how soon V8 compiles hot code, in processes that Tidemark owns. A request or a commit runs hundreds of small
 * functions once each, and by default most of them stay unoptimized for thousands of calls.
 */
import { setFlagsFromString } from 'node:v8';

/** V8 keeps its own thresholds for some batches or appends, because an idle process would only compile its heartbeats. */
export interface Tiering {
  readonly maglevAfterWork: number;
  readonly maglevCalls: number;
  /** A function gets its threshold for TurboFan when Maglev compiles it, which by default is after 400 calls. */
  readonly turbofanAfterWork: number;
  /** TurboFan takes half a second for the code of a commit, so it must not begin with the first ones. */
  readonly turbofanCalls: number;
}

/** A compute node has so much code that compiling it at once would cost its first pages more than it saves. */
export const COMPUTE_TIERING: Tiering = {
  maglevAfterWork: 1_000,
  maglevCalls: 40,
  turbofanAfterWork: 200,
  turbofanCalls: 1_500,
};

/**
 * The code that runs once for each append finds cold CPU caches, and gains little from TurboFan, which takes a second to compile it.
 * Loops over records reach even this threshold soon, because it counts their iterations too. Maglev leaves out the code of ticks.
 */
export const STORAGE_TIERING: Tiering = {
  maglevAfterWork: 20,
  maglevCalls: 250,
  turbofanAfterWork: 5,
  turbofanCalls: 30_000,
};

interface LateFlag {
  readonly afterWork: number;
  readonly flag: string;
}

/** The next flag to set is the last. */
let pending: LateFlag[] = [];
let work = 0;

/** V8 prints an error for a flag that it lacks, so a later version than that of Node.js 26 gets none. */
export function tieringFlags(tiering: Tiering, v8Version: string): readonly LateFlag[] {
  if (!v8Version.startsWith('14.')) return [];
  return [
    { afterWork: tiering.maglevAfterWork, flag: '--minimum-invocations-after-ic-update=20' },
    { afterWork: tiering.maglevAfterWork, flag: `--invocation-count-for-maglev=${tiering.maglevCalls}` },
    {
      afterWork: tiering.turbofanAfterWork,
      flag: `--invocation-count-for-turbofan=${tiering.turbofanCalls}`,
    },
  ];
}

/** It takes effect through `noteWork`. */
export function setTiering(tiering: Tiering): void {
  pending = tieringFlags(tiering, process.versions.v8).toSorted((a, b) => b.afterWork - a.afterWork);
}

/** Call it for each batch or append. */
export function noteWork(): void {
  if (pending.length === 0) return;
  work += 1;
  while (pending.at(-1)?.afterWork === work) setFlagsFromString((pending.pop() as LateFlag).flag);
}
