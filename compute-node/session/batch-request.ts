/** A batch as a protocol gives it to a stream, and its options for the engine. */
import type { RunOptions, Step } from '../engine/api.ts';
import { type Consistency, STRONG } from './consistency.ts';

export interface BatchRequest {
  readonly steps: readonly Step[];
  readonly onEvent: RunOptions['onEvent'];
  readonly onRestart?: RunOptions['onRestart'];
  readonly jsonForm?: RunOptions['jsonForm'];
  readonly isTraced?: boolean;
  readonly consistency: Consistency;
  /** Stops the whole batch, not only the running statement. */
  readonly signal?: AbortSignal | undefined;
  /**
   * Called when the batch is next to run. Returns null, or a promise to wait for first, such as a slow client
   * consuming earlier results.
   */
  readonly beforeStart?: (() => Promise<void> | null) | undefined;
}

export function runOptions(
  consistency: Consistency,
  signal: AbortSignal | undefined,
): Omit<RunOptions, 'onEvent'> {
  if (consistency === STRONG && signal === undefined) return STRONG_OPTIONS;
  const { level, minLsn, maxStalenessMs } = consistency;
  return {
    // Only its lease bounds a primary's staleness, because it may have been deposed long ago.
    ...(maxStalenessMs === undefined ? { consistency: level } : { consistency: 'strong', maxStalenessMs }),
    ...(level === 'session' ? { minLsn } : null),
    ...(signal === undefined ? null : { signal }),
  };
}

const STRONG_OPTIONS: Omit<RunOptions, 'onEvent'> = { consistency: 'strong' };
