/**
 * The SQL worker's entry point, which connects the core (core.ts) to two ports and the event loop.
 *
 * After each time slice, the worker posts the core's output as one array and takes new messages without
 * returning to the event loop. While a statement waits for pages, the thread sleeps. It is woken through
 * shared memory and takes the response from the page port.
 */
import { type MessagePort, parentPort, receiveMessageOnPort, workerData } from 'node:worker_threads';
import { assert } from '../../../src/base/assert.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import { type BudgetSlot, MemoryShare } from '../wasm/memory-budget.ts';
import { type Posted, postMessages, receivedMessages } from '../message-packing.ts';
import { SharedPages } from '../shared-pages.ts';
import { SharedState } from '../shared-state.ts';
import { compileSqlite } from '../wasm/sqlite-module.ts';
import type {
  CheckSetup,
  EngineStart,
  FromWorker,
  Loaded,
  PageResponse,
  ToWorker,
  WorkerSetup,
} from '../worker-messages.ts';
import { checkDatabase } from './import/check-database.ts';
import { EngineCore } from './core.ts';
import { failThread } from './fail-thread.ts';
import { HeapRenewal } from './heap-renewal.ts';
import type { Host } from './vfs/host.ts';
import { LongReads } from './long-reads.ts';
import { SqliteLibrary } from './sqlite/sqlite-library.ts';
import { lowerThreadPriority } from './thread-priority.ts';
import { warmUp } from './sqlite/warm-up.ts';

/**
 * Buffered responses are posted after this long, so that the main thread can process them in parallel. Each
 * post costs both threads more than a small transaction does, and concurrent writers wait for one another
 * anyway (ADR 10).
 */
const TIME_SLICE_MS = 2;
/** The buffer is flushed immediately once it holds this many messages. */
const MAX_COLLECTED = 64;
const UNUSED_AFTER_MS = 50;

class ThreadHost implements Host {
  readonly #port: MessagePort;
  readonly #pagePort: MessagePort;
  readonly #shared: SharedState;
  #collected: FromWorker[] = [];
  /** This is assigned once a core exists to receive the messages. */
  takeMessages: () => void = () => {};

  constructor(port: MessagePort, pagePort: MessagePort, shared: SharedState) {
    this.#port = port;
    this.#pagePort = pagePort;
    this.#shared = shared;
  }

  nowMs(): number {
    return performance.now();
  }

  vdl(): number {
    return this.#shared.vdl;
  }

  isWritable(): boolean {
    return this.#shared.flag('writable') === 1;
  }

  mtrBytesTaken(): number {
    return this.#shared.get('mtrBytesTaken');
  }

  wantUpdates(): void {
    this.#shared.setFlag('wantsNews', 1);
  }

  isInterrupted(slot: number, run: number): boolean {
    return this.#shared.isInterrupted(slot, run);
  }

  showProgress(run: number, changedPages: number): void {
    this.#shared.set('changedPages', changedPages);
    this.#shared.set('writingRun', run);
  }

  post(message: FromWorker): void {
    this.#collected.push(message);
    if (this.#collected.length >= MAX_COLLECTED) this.flush();
  }

  flush(): void {
    if (this.#collected.length === 0) return;
    const messages = this.#collected;
    this.#collected = [];
    postMessages(this.#port, messages);
  }

  nextPageResponse(timeoutMs: number): PageResponse | null {
    // Read the count before polling the port, so that a response in between ends the wait immediately.
    const seen = this.#shared.flag('pageResponses');
    const arrived = receiveMessageOnPort(this.#pagePort);
    if (arrived !== undefined) return arrived.message as PageResponse;
    if (timeoutMs === 0) return null;
    this.#shared.waitForPageResponse(seen, timeoutMs);
    if (this.#shared.flag('closed') === 1)
      throw new TidemarkError('UNAVAILABLE', 'the SQL engine was closed');
    return (receiveMessageOnPort(this.#pagePort)?.message as PageResponse | undefined) ?? null;
  }
}

/** Loads SQLite before the thread's volume is known, then serves one volume after another. */
async function awaitEngine(
  port: MessagePort,
  { isSpare, sqlite, loaded }: EngineStart,
  share: MemoryShare,
): Promise<void> {
  const module = sqlite ?? (await compileSqlite());
  const heap = new HeapRenewal(module, share, await SqliteLibrary.load(module, share));
  if (isSpare) warmUp(heap.library);
  // Warm up if no setup arrives soon: another node may be the primary, leaving this thread for a failover.
  const unused = isSpare ? undefined : setTimeout(() => warmUp(heap.library), UNUSED_AFTER_MS);
  loaded.postMessage({ sqlite: module } satisfies Loaded);
  loaded.close();
  let accept: ((posted: Posted<ToWorker>) => void) | null = null;
  // Use one listener for all messages, because a message could be lost while switching listeners.
  port.on('message', (message: WorkerSetup | Posted<ToWorker>) => {
    if (accept !== null) {
      accept(message as Posted<ToWorker>);
      return;
    }
    clearTimeout(unused);
    accept = runEngine(heap, port, message as WorkerSetup, () => {
      accept = null;
    });
  });
}

function runEngine(
  heap: HeapRenewal,
  port: MessagePort,
  setup: WorkerSetup,
  onRetired: () => void,
): (posted: Posted<ToWorker>) => void {
  if (setup.role === 'reader') lowerThreadPriority();
  const shared = new SharedState(setup.shared);
  const host = new ThreadHost(port, setup.pagePort, shared);
  const core = new EngineCore(heap.library, host, {
    limits: setup.limits,
    headLsn: setup.headLsn,
    databaseName: setup.databaseName,
    readonlyReason: setup.readonlyReason,
    isWrittenElsewhere: setup.isWrittenElsewhere,
    enforcesForeignKeys: setup.enforcesForeignKeys,
    level: setup.level,
    pages: new SharedPages(setup.pages),
    role: setup.role,
    ...(setup.role === 'writer' ? { longReads: new LongReads() } : {}),
  });
  let timer: NodeJS.Timeout | null = null;
  let isRetired = false;

  const accept = (posted: Posted<ToWorker>): void => {
    for (const message of receivedMessages(posted)) {
      core.accept(message);
      isRetired ||= message.kind === 'retire';
    }
  };
  const retire = (): void => {
    host.flush();
    setup.pagePort.close();
    onRetired();
  };
  const takeMore = (): boolean => {
    let any = false;
    // Messages after `retire` belong to the next volume.
    while (!isRetired) {
      const more = receiveMessageOnPort(port);
      if (more === undefined) break;
      accept(more.message as Posted<ToWorker>);
      any = true;
    }
    return any;
  };
  host.takeMessages = takeMore;
  const pump = (): void => {
    if (timer !== null) clearTimeout(timer);
    timer = null;
    do {
      core.turn(TIME_SLICE_MS);
      publish(core, shared);
      host.flush();
      // Some messages are answered outside a time slice, so any new message requires another round.
    } while (takeMore() || core.hasReady);
    heap.consider(isRetired ? null : core);
    if (isRetired) {
      retire();
      return;
    }
    const deadlineMs = core.nextDeadlineMs;
    if (deadlineMs !== null) timer = setTimeout(pump, Math.max(1, deadlineMs - host.nowMs()));
  };
  heap.consider(core);
  host.post({ kind: 'ready' });
  host.flush();
  return (posted) => {
    accept(posted);
    pump();
  };
}

function publish(core: EngineCore, shared: SharedState): void {
  const { statistics } = core;
  shared.set('lowestReadPoint', statistics.lowestReadPoint);
  shared.set('cachePages', statistics.cachePages);
  shared.set('cacheBytes', statistics.cacheBytes);
  shared.set('cacheHits', statistics.cacheHits);
  shared.set('cacheMisses', statistics.cacheMisses);
  shared.set('databasePages', statistics.databasePages);
  shared.set('statements', statistics.statements);
  shared.set('commits', statistics.commits);
  shared.set('replays', statistics.replays);
  shared.set('conflicts', statistics.conflicts);
  shared.set('openTransactions', statistics.openTransactions);
  shared.set('writerLockWanted', statistics.isWriterLockWanted ? 1 : 0);
}

assert(parentPort !== null, 'the SQL worker must run in a worker thread');
const starter = parentPort;
const start = workerData as (EngineStart | CheckSetup) & { readonly memory: BudgetSlot };
const memoryShare = new MemoryShare(start.memory);
// No top-level await: on Node.js 22 and 24, terminating a thread during one can abort the whole process.
const started =
  start.kind === 'engine'
    ? awaitEngine(starter, start, memoryShare)
    : checkDatabase(start, memoryShare).then((result) => starter.postMessage(result));
started.catch(failThread);
