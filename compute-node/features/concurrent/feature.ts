/** Concurrent transactions, which write without the writer lock until they commit. */
import type { ThreadFeature } from '../../engine/worker/thread-feature.ts';
import { prepareBeginConcurrent } from './begin-concurrent.ts';
import { ConcurrentTransactions } from './concurrency.ts';

export const concurrent: ThreadFeature = {
  name: 'concurrent',
  needs: [],
  prepareRefused: prepareBeginConcurrent,
  newConcurrency: (replays, nowMs) => new ConcurrentTransactions(replays, nowMs),
};
