/** The SQL worker's entry point. A worker serves volumes (thread-loop.ts), or checks, masks or scrubs one database. */
import { type MessagePort, parentPort, workerData } from 'node:worker_threads';
import { assert } from '../src/base/assert.ts';
import { lowerThreadPriority, ownSystemId } from './engine/worker/thread/thread-priority.ts';
import { ACTIVITY, type ThreadSetup } from './engine/thread-messages.ts';
import { type BudgetSlot, MemoryShare } from './engine/wasm/memory-budget.ts';
import { compileSqlite } from './engine/wasm/sqlite-module.ts';
import type { EngineStart, Loaded } from './engine/worker-messages.ts';
import type { MaskSetup, ScrubSetup } from './features/mask/messages.ts';
import type { CheckSetup } from './features/import/messages.ts';
import { checkDatabase } from './features/import/check-database.ts';
import { maskDatabase } from './features/mask/mask-database.ts';
import { scrubDatabase } from './features/mask/scrub-database.ts';
import { SqliteLibrary } from './engine/worker/sqlite/sqlite-library.ts';
import { warmUp } from './engine/worker/warm-up.ts';
import { failThread } from './engine/worker/thread/fail-thread.ts';
import { HeapRenewal } from './engine/worker/thread/heap-renewal.ts';
import { ThreadLoop, type ThreadPost } from './engine/worker/thread-loop.ts';

/** Loads SQLite before the thread's role is known. */
async function serveVolumes(
  port: MessagePort,
  { isSpare, sqlite, loaded }: EngineStart,
  share: MemoryShare,
): Promise<void> {
  const module = sqlite ?? (await compileSqlite());
  const heap = new HeapRenewal(module, share, await SqliteLibrary.load(module, share));
  if (isSpare) warmUp(heap.library);
  loaded.postMessage({ sqlite: module } satisfies Loaded);
  loaded.close();
  let loop: ThreadLoop | null = null;
  // Use one listener for all messages, because a message could be lost while switching listeners.
  port.on('message', (message: ThreadSetup | ThreadPost) => {
    if (loop !== null) {
      loop.onPost(message as ThreadPost);
      return;
    }
    const setup = message as ThreadSetup;
    if (setup.role === 'reader')
      lowerThreadPriority(Atomics.store(setup.activity, ACTIVITY.systemId, ownSystemId()));
    loop = new ThreadLoop(heap, port, setup);
  });
}

function runJob(job: CheckSetup | MaskSetup | ScrubSetup, share: MemoryShare): Promise<unknown> {
  if (job.kind === 'mask') return maskDatabase(job, share);
  return job.kind === 'scrub' ? scrubDatabase(job, share) : checkDatabase(job, share);
}

assert(parentPort !== null, 'the SQL worker must run in a worker thread');
const starter = parentPort;
const start = workerData as (EngineStart | CheckSetup | MaskSetup | ScrubSetup) & {
  readonly memory: BudgetSlot;
};
const memoryShare = new MemoryShare(start.memory);
// No top-level await: terminating a thread during one can abort the whole process.
const started =
  start.kind === 'engine'
    ? serveVolumes(starter, start, memoryShare)
    : runJob(start, memoryShare).then((result) => starter.postMessage(result));
started.catch(failThread);
