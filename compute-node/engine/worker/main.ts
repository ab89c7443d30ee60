/**
 * The SQL worker's entry point, which connects the core (core.ts) to two ports and the event loop.
 *
 * After each time slice, the worker posts the core's output as one array and takes new messages without
 * returning to the event loop. While a statement is blocked on a page, the thread sleeps. It is woken through
 * shared memory and takes the response from the page port.
 */
import { type MessagePort, parentPort, receiveMessageOnPort, workerData } from 'node:worker_threads';
import { freeNow } from '../../../src/adapters/garbage.ts';
import { assert } from '../../../src/base/assert.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import { type Posted, postMessages, receivedMessages } from '../message-packing.ts';
import { SharedState } from '../shared-state.ts';
import { type BudgetSlot, MemoryShare } from '../wasm/memory-budget.ts';
import { compileSqlite } from '../wasm/sqlite-module.ts';
import type {
  CheckSetup,
  EngineStart,
  FromWorker,
  Loaded,
  MaskSetup,
  PageResponse,
  ToWorker,
  WorkerSetup,
} from '../worker-messages.ts';
import { openCacheView } from './cache-view.ts';
import { type CoreStatistics, EngineCore } from './core.ts';
import { failThread } from './fail-thread.ts';
import { HeapRenewal } from './heap-renewal.ts';
import { checkDatabase } from './import/check-database.ts';
import { LongReads } from './long-reads.ts';
import { maskDatabase } from './mask/mask-database.ts';
import { SqliteLibrary } from './sqlite/sqlite-library.ts';
import { warmUp } from './sqlite/warm-up.ts';
import { lowerThreadPriority } from './thread-priority.ts';
import type { Host } from './vfs/host.ts';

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
  /** The start of the time that has not been counted yet. */
  #sinceMs = performance.now();
  /** True if that time includes a commit or a transaction. */
  isWriting = false;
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
    this.isWriting ||= message.kind === 'mtr';
    if (this.#collected.length >= MAX_COLLECTED) this.flush();
  }

  flush(): void {
    const messages = this.#collected;
    if (messages.length > 0) {
      this.#collected = [];
      postMessages(this.#port, messages);
    }
    this.#countWork();
  }

  /** Returns the time since the previous call. Call it when the thread wakes up, so that its sleep is not work. */
  lap(): number {
    const sinceMs = this.#sinceMs;
    this.#sinceMs = performance.now();
    return this.#sinceMs - sinceMs;
  }

  #countWork(): void {
    const workMs = this.lap();
    this.#shared.addTime('work', workMs);
    if (this.isWriting) this.#shared.addTime('write', workMs);
    this.isWriting = false;
  }

  /** A thread that scans would otherwise hold tens of MiB of used responses. */
  release({ buffer }: Uint8Array<ArrayBuffer>): void {
    freeNow(buffer);
  }

  nextPageResponse(timeoutMs: number): PageResponse | null {
    // Read the count before polling the port, so that a response in between ends the wait immediately.
    const seen = this.#shared.flag('pageResponses');
    const arrived = receiveMessageOnPort(this.#pagePort);
    if (arrived !== undefined) return arrived.message as PageResponse;
    if (timeoutMs === 0) return null;
    this.#countWork();
    this.#shared.waitForPageResponse(seen, timeoutMs);
    this.#shared.addTime('pageWait', this.lap());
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
  const cache = openCacheView(setup.cache);
  const core = new EngineCore(heap.library, host, {
    limits: setup.limits,
    headLsn: setup.headLsn,
    databaseName: setup.databaseName,
    readonlyReason: setup.readonlyReason,
    isWrittenElsewhere: setup.isWrittenElsewhere,
    enforcesForeignKeys: setup.enforcesForeignKeys,
    level: setup.level,
    pages: cache.pages,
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
    cache.close();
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
      const { statistics } = core;
      publish(statistics, shared);
      host.isWriting ||= statistics.openTransactions > 0;
      host.flush();
      // Some messages are answered outside a time slice, so any new message requires another round.
    } while (takeMore() || core.hasReady);
    heap.consider(isRetired ? null : core);
    if (isRetired) {
      retire();
      return;
    }
    const deadlineMs = core.nextDeadlineMs;
    if (deadlineMs !== null) timer = setTimeout(wake, Math.max(1, deadlineMs - host.nowMs()));
  };
  const wake = (): void => {
    host.lap();
    pump();
  };
  setup.pagePort.on('message', (response: PageResponse) => {
    if (isRetired) return;
    host.lap();
    core.acceptPages(response);
    pump();
  });
  heap.consider(core);
  host.post({ kind: 'ready' });
  host.flush();
  return (posted) => {
    host.lap();
    accept(posted);
    pump();
  };
}

function publish(statistics: CoreStatistics, shared: SharedState): void {
  shared.set('lowestReadPoint', statistics.lowestReadPoint);
  shared.set('submittedPages', statistics.submittedPages);
  shared.set('cacheHits', statistics.cacheHits);
  shared.set('cacheFileHits', statistics.cacheFileHits);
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
const start = workerData as (EngineStart | CheckSetup | MaskSetup) & { readonly memory: BudgetSlot };
const memoryShare = new MemoryShare(start.memory);
// No top-level await: on Node.js 22 and 24, terminating a thread during one can abort the whole process.
const started =
  start.kind === 'engine'
    ? awaitEngine(starter, start, memoryShare)
    : (start.kind === 'mask' ? maskDatabase(start, memoryShare) : checkDatabase(start, memoryShare)).then(
        (result) => starter.postMessage(result),
      );
started.catch(failThread);
