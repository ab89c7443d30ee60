/** Runs a SQL thread, which serves volumes (thread-loop.ts) or does one job of a feature. */
import type { MessagePort } from 'node:worker_threads';
import { assert } from '../../../src/base/assert.ts';
import { lowerThreadPriority, ownSystemId } from './thread/thread-priority.ts';
import { ACTIVITY, type ThreadSetup } from '../thread-messages.ts';
import { type BudgetSlot, MemoryShare } from '../wasm/memory-budget.ts';
import { compileSqlite } from '../wasm/sqlite-module.ts';
import type { EngineStart, Loaded } from '../worker-messages.ts';
import { SqliteLibrary } from './sqlite/sqlite-library.ts';
import { warmUp } from './warm-up.ts';
import { failThread } from './thread/fail-thread.ts';
import { HeapRenewal } from './thread/heap-renewal.ts';
import { ThreadLoop, type ThreadPost } from './thread-loop.ts';
import type { ThreadFeature } from './thread-feature.ts';
import { verifyStructs } from './stamps/verify-structs.ts';

type StartData = { readonly kind: string; readonly memory: BudgetSlot };

/** Returns no promise to await: terminating a thread during a top-level await can abort the whole process. */
export function runThread(port: MessagePort, start: StartData, features: readonly ThreadFeature[]): void {
  const share = new MemoryShare(start.memory);
  const started =
    start.kind === 'engine'
      ? serveVolumes(port, start as StartData & EngineStart, share, features)
      : runJob(start, share, features).then((result) => port.postMessage(result));
  started.catch(failThread);
}

/** Loads SQLite before the thread's role is known. */
async function serveVolumes(
  port: MessagePort,
  { isSpare, sqlite, loaded }: EngineStart,
  share: MemoryShare,
  features: readonly ThreadFeature[],
): Promise<void> {
  const module = typeof sqlite === 'number' ? await compileSqlite(sqlite) : sqlite;
  const heap = new HeapRenewal(module, share, await SqliteLibrary.load(module, share));
  if (module !== sqlite) verifyStructs(heap.library);
  if (isSpare) warmUp(heap.library, features);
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
    loop = new ThreadLoop(heap, port, setup, features);
  });
}

async function runJob(
  setup: StartData,
  share: MemoryShare,
  features: readonly ThreadFeature[],
): Promise<unknown> {
  const job = features.map(({ jobs }) => jobs?.[setup.kind]).find((found) => found !== undefined);
  assert(job !== undefined, `no feature has the job '${setup.kind}'`);
  return job(setup as never, share);
}
