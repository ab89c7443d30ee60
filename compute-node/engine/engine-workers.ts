/**
 * Provides worker threads for SQL engines. Starting a thread and loading SQLite takes 0.2 s of CPU time, and
 * an engine is opened while a client waits for its first row. So one spare thread is kept ready, with SQLite
 * loaded and warmed up. Only one is started in advance, because each holds about 30 MiB. When several volumes
 * are opened in a row, each thread is taken first and starts up while its volume opens. The threads of closed
 * engines are kept for a while, because a merge or a deployment opens and closes several engines at a time.
 */
import { isGuest } from '../../src/adapters/guest.ts';
import { MessageChannel, type Worker } from 'node:worker_threads';
import { processMemoryBudget } from './wasm/memory-budget.ts';
import { type Posted, postMessages, receivedMessages } from './message-packing.ts';
import type { SqliteModule } from './wasm/sqlite-module.ts';
import { avoidWasmInliningBug } from './wasm/v8-flags.ts';
import type { EngineStart, FromWorker, Loaded, ToWorker } from './worker-messages.ts';

/**
 * The delay between opening an engine and starting the next spare. It keeps the startup from competing with
 * the first statements, and a volume that closes meanwhile provides a spare anyway.
 */
const PREPARE_DELAY_MS = 300;
/**
 * How many volumes a thread serves before it is terminated. Each volume leaves a little memory behind: the
 * callbacks registered with SQLite (compute-node/engine/worker).
 */
const MAX_VOLUMES = 32;
/** The limit on spare threads. A merge needs three. */
const MAX_SPARES = 4;
/** All spare threads but one are terminated when none has been added for this long. */
const KEEP_MS = 30_000;
/** The limit on reader threads across all volumes. A volume can get its first one beyond it. */
const MAX_READERS = 16;

/** The SQLite module, as compiled by the first thread. */
let sqlite: SqliteModule | null = null;

export function startEngineWorker(workerUrl: URL, isSpare = false, onLoaded = () => {}): Worker {
  avoidWasmInliningBug();
  const { port1, port2 } = new MessageChannel();
  port1.once('message', (loaded: Loaded) => {
    sqlite ??= loaded.sqlite;
    onLoaded();
  });
  port1.unref();
  const workerData = { kind: 'engine', isSpare, sqlite, loaded: port2 } satisfies EngineStart;
  return processMemoryBudget.startWorker(workerUrl, workerData, { transferList: [port2] });
}

interface StartedThread {
  readonly worker: Worker;
  /** Resolves when the thread has loaded SQLite or has exited. */
  readonly loaded: Promise<void>;
}

export class EngineWorkers {
  readonly #workerUrl: URL;
  readonly #prepareDelayMs: number;
  /** The spare threads, in the order in which they are taken. */
  #spares: StartedThread[] = [];
  /** All live threads, including those in use, with the number of volumes that each has served. */
  readonly #running = new Map<Worker, number>();
  readonly #readers = new Set<Worker>();
  #timer: NodeJS.Timeout | null = null;
  #trimTimer: NodeJS.Timeout | undefined;
  #isClosed = false;

  constructor(workerUrl: URL, prepareDelayMs = PREPARE_DELAY_MS) {
    this.#workerUrl = workerUrl;
    this.#prepareDelayMs = prepareDelayMs;
  }

  /** The number of spare threads that are ready or starting. */
  get spares(): number {
    return this.#spares.length;
  }

  /** Resolves once the next `count` calls of `take` can return a thread that is ready for an engine. */
  async whenReady(count: 1 | 2 = 1): Promise<void> {
    if (this.#isClosed) return;
    this.#prepare(count);
    await Promise.all(this.#spares.slice(0, count).map(({ loaded }) => loaded));
  }

  /** Returns a spare thread or a new one. Schedules the next spare, after `opening` if that is given. */
  take(opening?: Promise<unknown>): Worker {
    const { worker } = this.#spares.shift() ?? this.#start(false);
    if (!isGuest()) worker.ref();
    const prepareLater = (): void => this.#prepareLater();
    if (opening === undefined) prepareLater();
    else opening.then(prepareLater, prepareLater);
    return worker;
  }

  /** Returns a reader thread, or null at the limit. `isFirst` means that the volume has none yet. */
  takeReader(isFirst: boolean): Worker | null {
    if (!isFirst && this.#readers.size >= MAX_READERS) return null;
    const needsMemory = this.#spares.length === 0 && this.#readers.size > 0;
    if (needsMemory && !processMemoryBudget.hasRoomForThread) return null;
    const worker = this.take();
    this.#readers.add(worker);
    return worker;
  }

  /** Takes back a thread that has no engine, and makes it a spare. */
  giveBack(worker: Worker): void {
    if (this.#isClosed || !this.#running.has(worker)) {
      void worker.terminate();
      return;
    }
    worker.unref();
    // This thread goes first, because the others may still be starting.
    this.#spares.unshift({ worker, loaded: Promise.resolve() });
    this.#trimTo(MAX_SPARES);
    this.#trimLater();
  }

  /**
   * Takes back the thread of an engine that was closed while idle. The thread can be reused once it has
   * released that volume. Resolves then, or when the thread has exited.
   */
  retire(worker: Worker): Promise<unknown> {
    const volumes = (this.#running.get(worker) ?? 0) + 1;
    if (this.#isClosed || volumes >= MAX_VOLUMES) return worker.terminate();
    this.#running.set(worker, volumes);
    return new Promise((resolve) => {
      const onMessage = (posted: Posted<FromWorker>): void => {
        const retired = receivedMessages(posted).find((message) => message.kind === 'retired');
        if (retired === undefined) return;
        worker.off('message', onMessage).off('exit', resolve);
        resolve(undefined);
        if (retired.isReusable) this.giveBack(worker);
        else void worker.terminate();
      };
      worker.on('message', onMessage).once('exit', resolve);
      postMessages<ToWorker>(worker, [{ kind: 'retire' }]);
    });
  }

  /** Terminates all threads, including those of closed engines, and resolves when they have exited. */
  async close(): Promise<void> {
    this.#isClosed = true;
    if (this.#timer !== null) clearTimeout(this.#timer);
    clearTimeout(this.#trimTimer);
    this.#spares = [];
    await Promise.all([...this.#running.keys()].map((worker) => worker.terminate()));
  }

  #start(isSpare: boolean): StartedThread {
    let onLoaded = (): void => {};
    const loaded = new Promise<void>((resolve) => {
      onLoaded = resolve;
    });
    const worker = startEngineWorker(this.#workerUrl, isSpare, onLoaded);
    this.#running.set(worker, 0);
    worker.on('exit', () => {
      onLoaded();
      this.#running.delete(worker);
      this.#readers.delete(worker);
      this.#spares = this.#spares.filter((spare) => spare.worker !== worker);
    });
    // An error that breaks a spare thread will also break an engine's thread, which reports it.
    worker.on('error', () => {});
    return { worker, loaded };
  }

  #prepareLater(): void {
    if (this.#isClosed || this.#timer !== null) return;
    this.#timer = setTimeout(() => {
      this.#timer = null;
      if (processMemoryBudget.hasRoomForThread) this.#prepare(1);
    }, this.#prepareDelayMs);
    this.#timer.unref();
  }

  #prepare(count: number): void {
    while (this.#spares.length < count) {
      const started = this.#start(true);
      started.worker.unref();
      this.#spares.push(started);
      this.#trimLater();
    }
  }

  #trimLater(): void {
    clearTimeout(this.#trimTimer);
    this.#trimTimer = setTimeout(() => this.#trimTo(1), KEEP_MS).unref();
  }

  #trimTo(count: number): void {
    for (const { worker } of this.#spares.splice(count)) void worker.terminate();
  }
}
