/** Shows how far a long write and its commit have got while the shell waits for its response. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { RunningStatement } from '../../compute-node/engine/running-batches.ts';
import { PAGE_SIZE_BYTES } from '../../src/base/limits.ts';
import { ProgressBar } from '../terminal/progress.ts';
import type { ShellOptions } from './state.ts';

const INTERVAL_MS = 1_000;
/** A listing shortens long statements, so only their beginnings are compared. */
const COMPARED_CHARACTERS = 200;

export interface WatchedBatch {
  readonly volume: string;
  /** The batch's first statement. */
  readonly sql: string;
  readonly list: () => Promise<readonly RunningStatement[]>;
}

/** Returns a function that erases the bar, which must be called before any output. */
export function watchWrite(
  output: ShellOptions['progress'],
  { volume, sql, list }: WatchedBatch,
  signal: AbortSignal,
  intervalMs = INTERVAL_MS,
): () => void {
  if (output?.isTTY !== true) return () => {};
  const writing = new ProgressBar(output, 'Changing pages', 'bytes');
  const committing = new ProgressBar(output, 'Committing', 'bytes');
  const isOwn = (statement: RunningStatement): boolean =>
    statement.volume === volume && statement.sql.startsWith(sql.slice(0, COMPARED_CHARACTERS));
  const watch = async (): Promise<void> => {
    for (;;) {
      await sleep(intervalMs, undefined, { signal });
      const { commit, changedPages } =
        (await list()).find((one) => (one.commit ?? one.changedPages) && isOwn(one)) ?? {};
      if (signal.aborted) return;
      if (commit !== undefined)
        committing.update(commit.sentPages * PAGE_SIZE_BYTES, commit.totalPages * PAGE_SIZE_BYTES);
      else if (changedPages !== undefined) writing.update(changedPages * PAGE_SIZE_BYTES, null);
    }
  };
  // The bar is optional, and a token may not be allowed to list statements.
  watch().catch(() => undefined);
  return () => {
    writing.clear();
    committing.clear();
  };
}
