/**
 * Threads for SQL engines. To start one and load SQLite into it takes a fifth of a second of processor time,
 * and an engine is opened while a client waits for its first row: so one is kept ready, with SQLite loaded
 * and run in, before it is known for which volume. Not more than one: each holds SQLite's memory
 * (about 30 MiB). Where several are opened in a row, a thread is taken before its volume is, and gets ready
 * meanwhile; and one whose volume was closed is the next spare.
 */
import { isGuest } from '../../src/adapters/guest.ts';
import { MessageChannel, type Worker } from 'node:worker_threads';
import { processMemoryBudget } from './memory-budget.ts';
import { type Posted, postMessages, receivedMessages } from './message-packing.ts';
import type { SqliteModule } from './sqlite-module.ts';
import { avoidWasmInliningBug } from './v8-flags.ts';
import type { EngineStart, FromWorker, Loaded, ToWorker } from './worker-messages.ts';

/**
 * After an opening: the next spare is not to compete with the first statements, and where volumes come and go
 * one will be left over.
 */
const PREPARE_DELAY_MS = 300;
/**
 * Volumes that a thread serves one after another. Of each a little stays: the functions that SQLite calls
 * back (compute-node/engine/worker).
 */
const MAX_VOLUMES = 32;
/** Threads for long reads, of all volumes together; but each volume can have one, whatever others do. */
const MAX_READERS = 16;

/** As the first thread has compiled it. */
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
  return processMemoryBudget.startWorker(workerUrl, workerData, [port2]);
}

export class EngineWorkers {
  readonly #workerUrl: URL;
  readonly #prepareDelayMs: number;
  #spare: Worker | null = null;
  /** Resolves when the spare one has SQLite, or has ended. */
  #spareLoaded: Promise<void> = Promise.resolve();
  /** All that run, taken ones too, with how many volumes they have had. */
  readonly #running = new Map<Worker, number>();
  readonly #readers = new Set<Worker>();
  #timer: NodeJS.Timeout | null = null;
  #isClosed = false;

  constructor(workerUrl: URL, prepareDelayMs = PREPARE_DELAY_MS) {
    this.#workerUrl = workerUrl;
    this.#prepareDelayMs = prepareDelayMs;
  }

  /** One is ready, or becoming so. */
  get hasSpare(): boolean {
    return this.#spare !== null;
  }

  /** There is one that can have an engine at once, if it is taken next. */
  async whenReady(): Promise<void> {
    if (this.#isClosed) return;
    this.#prepare();
    await this.#spareLoaded;
  }

  /** The spare one, else a new one. The next spare is made soon after; after `opening`, where that is given. */
  take(opening?: Promise<unknown>): Worker {
    const worker = this.#spare ?? this.#start(false);
    this.#spare = null;
    if (!isGuest()) worker.ref();
    const prepareLater = (): void => this.#prepareLater();
    if (opening === undefined) prepareLater();
    else opening.then(prepareLater, prepareLater);
    return worker;
  }

  /** One for long reads; null: there are as many as there may be. `isFirst`: its volume has none. */
  takeReader(isFirst: boolean): Worker | null {
    if (!isFirst && this.#readers.size >= MAX_READERS) return null;
    const worker = this.take();
    this.#readers.add(worker);
    return worker;
  }

  /** No engine was opened on it. */
  giveBack(worker: Worker): void {
    if (this.#isClosed || !this.#running.has(worker)) {
      void worker.terminate();
      return;
    }
    // The one that is there may be getting ready still.
    void this.#spare?.terminate();
    worker.unref();
    this.#spare = worker;
    this.#spareLoaded = Promise.resolve();
  }

  /**
   * Its engine was closed while nobody used it: once it has let go of that volume it is ready for another.
   */
  retire(worker: Worker): void {
    const volumes = (this.#running.get(worker) ?? 0) + 1;
    if (this.#isClosed || volumes >= MAX_VOLUMES) {
      void worker.terminate();
      return;
    }
    this.#running.set(worker, volumes);
    const onMessage = (posted: Posted<FromWorker>): void => {
      const retired = receivedMessages(posted).find((message) => message.kind === 'retired');
      if (retired === undefined) return;
      worker.off('message', onMessage);
      if (retired.isReusable) this.giveBack(worker);
      else void worker.terminate();
    };
    worker.on('message', onMessage);
    postMessages<ToWorker>(worker, [{ kind: 'retire' }]);
  }

  /** Resolves when the threads of closed engines have ended as well. */
  async close(): Promise<void> {
    this.#isClosed = true;
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#spare = null;
    await Promise.all([...this.#running.keys()].map((worker) => worker.terminate()));
  }

  #start(isSpare: boolean): Worker {
    let onLoaded = (): void => {};
    const loaded = new Promise<void>((resolve) => {
      onLoaded = resolve;
    });
    const worker = startEngineWorker(this.#workerUrl, isSpare, onLoaded);
    if (isSpare) this.#spareLoaded = loaded;
    this.#running.set(worker, 0);
    worker.on('exit', () => {
      onLoaded();
      this.#running.delete(worker);
      this.#readers.delete(worker);
      if (this.#spare === worker) this.#spare = null;
    });
    // What breaks one without an engine will break an engine's own, too, which then says so.
    worker.on('error', () => {});
    return worker;
  }

  #prepareLater(): void {
    if (this.#isClosed || this.#timer !== null) return;
    this.#timer = setTimeout(() => this.#prepare(), this.#prepareDelayMs);
    this.#timer.unref();
  }

  #prepare(): void {
    this.#timer = null;
    if (this.#spare !== null) return;
    this.#spare = this.#start(true);
    this.#spare.unref();
  }
}
