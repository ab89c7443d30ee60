/**
 * The SQL engine's core on the current thread, over a MemoryVolume. It has no worker and no timers, and the
 * test moves its clock. Page misses are served immediately, and output is collected per batch.
 */
import { tmpdir } from 'node:os';
import type {
  EngineLimits,
  BatchEvent,
  JsonForm,
  SqlError,
  SqlRole,
  SqlValue,
  Step,
} from '../../../compute-node/engine/api.ts';
import { MemoryBudget, MemoryShare } from '../../../compute-node/engine/wasm/memory-budget.ts';
import { unpackChanges } from '../../../compute-node/engine/mtr-packing.ts';
import type { FileBuffers } from '../../../compute-node/engine/cache/file-index.ts';
import { SharedPages } from '../../../compute-node/engine/cache/shared-pages.ts';
import { CarriedState } from '../../../compute-node/engine/pool/carried-state.ts';
import { EngineCore } from '../../../compute-node/engine/worker/core.ts';
import type { Host } from '../../../compute-node/engine/worker/vfs/host.ts';
import type { LongReads } from '../../../compute-node/engine/worker/scheduling/long-reads.ts';
import { SqliteLibrary } from '../../../compute-node/engine/worker/sqlite/sqlite-library.ts';
import type {
  FromWorker,
  PageResponse,
  OffloadedRead,
  BatchDone,
  BatchSource,
  ReadOutcome,
} from '../../../compute-node/engine/worker-messages.ts';
import { assert } from '../../../src/base/assert.ts';
import { KIB, MIB } from '../../../src/base/limits.ts';
import { toPageNumber } from '../../../src/log/lsn.ts';
import type { PageChange } from '../../../src/log/record.ts';
import type { SqlSettings } from '../../../src/register/settings.ts';
import { compiledSqlite } from '../sqlite/compiled-sqlite.ts';
import { MemoryVolume } from './memory-volume.ts';
import { THREAD_FEATURES } from '../../../compute-node/features/thread-list.ts';
import type { ThreadFeature } from '../../../compute-node/engine/worker/thread-feature.ts';

export const testLimits: EngineLimits = {
  pageCacheBytes: 16 * MIB,
  cacheMemoryBytes: 1_024 * MIB,
  maxTransactionBytes: 64 * MIB,
  transactionMemoryBytes: 32 * MIB,
  tempDirectory: tmpdir(),
  tempBytes: 256 * MIB,
  sqlMemoryBytes: 1_024 * MIB,
  statementTimeoutMs: 0,
  busyTimeoutMs: 1_000,
  writableTimeoutMs: 5_000,
  transactionTimeoutMs: 60_000,
  maxRowBytes: 16 * MIB,
  maxSqlBytes: MIB,
  maxConnections: 1_000,
};

export interface ProgramOutput {
  readonly events: BatchEvent[];
  lsn: number;
  needsConfirmation: boolean[];
  /** The bytes that were posted and not yet sent. */
  bytes: number;
  done: BatchDone | null;
}

export interface StepResult {
  readonly rows: SqlValue[][];
  readonly error: SqlError | null;
  readonly affectedRows: number;
  readonly columns: readonly string[];
  readonly skipped: boolean;
}

export class CoreHarness {
  readonly volume: MemoryVolume;
  core: EngineCore;
  readonly #newCore: () => EngineCore;
  readonly #carried = new CarriedState();
  readonly messages: FromWorker[] = [];
  readonly outputs = new Map<number, ProgramOutput>();
  readonly interrupted = new Map<number, number>();
  nowMs = 0;
  /** Added to the clock at each reading, so that time passes while SQLite works. */
  tickMs = 0;
  /** The form in which `startSteps` asks for results. `resultsOf` reads only values. */
  jsonForm: JsonForm | undefined;
  writable = true;
  newsWanted = false;
  pageError: { readonly code: 'NO_QUORUM' | 'GONE'; readonly message: string } | null = null;
  /** How long storage takes to respond. */
  pageMs = 0;
  /** While set, a response arrives only through `deliver`, or when the core blocks on it. */
  holdsPages = false;
  /** How often the core has blocked on a page. */
  blockings = 0;
  /** Called when the core blocks on a page. */
  onBlock: () => void = () => {};
  /** Called when a batch has ended. */
  onDone: (run: number) => void = () => {};
  /** Called before every response to a page request. */
  onFetch: () => void = () => {};
  /** Called when the core takes other messages in the middle of a long statement. */
  onTakeMessages: () => void = () => {};
  /** Runs a read that the core offloaded, and returns its outcome. */
  onOffload: (read: OffloadedRead) => ReadOutcome = () => 'refused';
  /** While set, the records of large commits stay in the core. */
  holdsLargeCommits = false;
  /** The number of large commits that reached the volume. */
  largeCommits = 0;
  readonly pages: SharedPages;
  /** The MTRs that wait for a large commit, which is the first. */
  readonly #unsent: Extract<FromWorker, { kind: 'mtr' | 'large-commit' }>[] = [];
  #parts: PageChange[] = [];
  readonly #offloaded: OffloadedRead[] = [];
  #responses: PageResponse[] = [];
  #responsesAtMs = 0;
  #mtrBytes = 0;
  readonly #runConnections = new Map<number, number>();
  #settings: SqlSettings = { foreignKeys: true, concurrentTransactions: false, maxBytes: null };
  #lastRun = 0;
  #lastConnection = 0;

  private constructor(
    lib: SqliteLibrary,
    volume: MemoryVolume,
    limits: EngineLimits,
    longReads: LongReads | undefined,
    file: FileBuffers | null,
    isClone: boolean,
    features: readonly ThreadFeature[],
  ) {
    this.volume = volume;
    this.pages = SharedPages.create(limits.pageCacheBytes, file);
    const host: Host = {
      nowMs: () => {
        this.nowMs += this.tickMs;
        return this.nowMs;
      },
      vdl: () => volume.vdl,
      isWritable: () => this.writable,
      mtrBytesTaken: () => this.#mtrBytes,
      wantUpdates: () => {
        this.newsWanted = true;
      },
      isInterrupted: (slot, run) => this.interrupted.get(slot) === run,
      post: (message) => this.take(message),
      flush: () => {},
      takeMessages: () => this.onTakeMessages(),
      nextPageResponse: (timeoutMs) => {
        if (timeoutMs > 0) this.onBlock();
        if (timeoutMs > 0) this.blockings += 1;
        else if (this.holdsPages) return null;
        if (this.#responsesAtMs > this.nowMs)
          this.nowMs = Math.min(this.#responsesAtMs, this.nowMs + timeoutMs);
        return this.#responsesAtMs > this.nowMs ? null : (this.#responses.shift() ?? null);
      },
    };
    this.#newCore = () =>
      new EngineCore(lib, host, {
        features,
        restoration: this.#carried.restoration,
        limits,
        headLsn: volume.headLsn,
        databaseName: 'test',
        readonlyReason: null,
        isClone,
        enforcesForeignKeys: true,
        pages: this.pages,
        ...(longReads === undefined ? {} : { longReads }),
      });
    this.core = this.#startCore();
  }

  #startCore(): EngineCore {
    const core = this.#newCore();
    const accept = core.accept.bind(core);
    core.accept = (message) => {
      this.#carried.noteMessage(message);
      accept(message);
    };
    return core;
  }

  /** Replaces the core as a move to another thread does, or returns false if it is not at rest. */
  move(): boolean {
    const state = this.core.isDurable && this.#responses.length === 0 ? this.core.tryRest() : null;
    if (state === null) return false;
    this.#carried.noteRest({ number: 0, ...state });
    this.core.tidy();
    assert(this.core.closeHandles(), 'a core at rest could not close its handles');
    this.core = this.#startCore();
    return true;
  }

  static async create(
    options: {
      readonly limits?: Partial<EngineLimits>;
      readonly volume?: MemoryVolume;
      /** If absent, there is no reader thread for long reads. */
      readonly longReads?: LongReads;
      readonly file?: FileBuffers | null;
      /** An instance to share with other cores. */
      readonly lib?: SqliteLibrary;
      readonly isClone?: boolean;
      readonly features?: readonly ThreadFeature[];
    } = {},
  ): Promise<CoreHarness> {
    const limits = { ...testLimits, ...options.limits };
    const budget = new MemoryBudget();
    budget.setLimit(limits.sqlMemoryBytes);
    const lib =
      options.lib ?? (await SqliteLibrary.load(await compiledSqlite(), new MemoryShare(budget.takeSlot())));
    return new CoreHarness(
      lib,
      options.volume ?? new MemoryVolume(),
      limits,
      options.longReads,
      options.file ?? null,
      options.isClone === true,
      options.features ?? THREAD_FEATURES,
    );
  }

  connect(readonly = false, role: SqlRole = 'schema', hasOnlyOwnSql = false): number {
    this.#lastConnection += 1;
    this.core.accept({
      kind: 'connect',
      connection: this.#lastConnection,
      slot: this.#lastConnection,
      options: { readonly: readonly || role === 'read', role, hasOnlyOwnSql },
    });
    return this.#lastConnection;
  }

  /** Changes some of the volume's settings. */
  configure(changed: Partial<SqlSettings>): void {
    this.#settings = { ...this.#settings, ...changed };
    this.core.accept({ kind: 'settings', settings: this.#settings });
  }

  /** Queues a batch without running it. */
  start(connection: number, source: BatchSource): number {
    this.#lastRun += 1;
    this.outputs.set(this.#lastRun, { events: [], lsn: 0, needsConfirmation: [], bytes: 0, done: null });
    this.#runConnections.set(this.#lastRun, connection);
    if (process.env.TIDEMARK_TEST_MOVES === '1') this.move();
    this.core.accept({ kind: 'run', connection, run: this.#lastRun, source });
    return this.#lastRun;
  }

  turn(): void {
    do {
      this.core.turn(1_000);
      this.runOffloaded();
      this.#sendLargeCommits();
      while (!this.holdsPages && this.#responsesAtMs <= this.nowMs && this.#responses.length > 0)
        this.deliver();
    } while (this.core.hasReady);
    const failed = this.messages.find((m) => m.kind === 'failed');
    assert(failed === undefined, `the core failed: ${failed?.kind === 'failed' ? failed.stack : ''}`);
  }

  /** The number of page requests whose responses have not arrived. */
  get pendingResponses(): number {
    return this.#responses.length;
  }

  /** Lets one response arrive while the thread is idle. */
  deliver(index = 0): void {
    for (const response of this.#responses.splice(index, 1)) this.core.acceptPages(response);
  }

  #sendLargeCommits(): void {
    if (this.holdsLargeCommits || this.#unsent.length === 0) return;
    for (const message of this.#unsent.splice(0)) {
      if (message.kind === 'mtr') {
        this.take(message);
        continue;
      }
      while (this.#parts.length < message.count && !this.core.hasFailed)
        this.core.accept({ kind: 'large-part-wanted' });
      if (this.core.hasFailed) return;
      const { cpl } = this.volume.submit({ changes: this.#parts });
      assert(cpl === message.cpl, `the core counted on CPL ${message.cpl}, the volume gave ${cpl}`);
      this.#parts = [];
      this.largeCommits += 1;
    }
    this.core.accept({ kind: 'news' });
  }

  /** Runs the reads that the core has offloaded so far to completion. */
  runOffloaded(): void {
    for (const read of this.#offloaded.splice(0)) {
      const { connection, run } = read;
      const outcome = this.onOffload(read);
      this.core.accept({ kind: 'read-ended', connection, run, outcome, tookMs: null });
    }
  }

  output(run: number): ProgramOutput {
    const output = this.outputs.get(run);
    assert(output !== undefined, `no program ${run}`);
    return output;
  }

  isDone(run: number): boolean {
    return this.output(run).done !== null;
  }

  /** Runs statements as one batch to completion, and advances the clock whenever the batch waits. */
  run(
    connection: number,
    ...statements: readonly (string | readonly [string, ...SqlValue[]])[]
  ): StepResult[] {
    const run = this.startSteps(connection, ...statements);
    this.finish(run);
    return resultsOf(this.output(run), statements.length);
  }

  startSteps(
    connection: number,
    ...statements: readonly (string | readonly [string, ...SqlValue[]])[]
  ): number {
    return this.start(connection, {
      kind: 'steps',
      steps: statements.map((s) => stepOf(s)),
      jsonForm: this.jsonForm,
    });
  }

  finish(run: number): void {
    this.turn();
    for (let i = 0; i < 1_000 && !this.isDone(run); i += 1) {
      const { bytes } = this.output(run);
      if (bytes > 0) {
        this.output(run).bytes = 0;
        this.core.accept({ kind: 'credit', connection: this.#runConnections.get(run) ?? 0, run, bytes });
        this.turn();
        continue;
      }
      const next = this.core.nextDeadlineMs;
      assert(next !== null, 'the program waits for something that will not come');
      const isPageNext = this.#responses.length > 0 && this.#responsesAtMs <= next;
      this.nowMs = Math.max(this.nowMs, isPageNext ? this.#responsesAtMs : next);
      if (isPageNext) this.deliver();
      this.turn();
    }
  }

  /** Returns the rows of one statement, which must succeed. */
  rows(connection: number, sql: string, ...args: readonly SqlValue[]): SqlValue[][] {
    const [result] = this.run(connection, [sql, ...args]);
    assert(result !== undefined && result.error === null, `${sql}: ${result?.error?.message}`);
    return result.rows;
  }

  ok(connection: number, ...statements: readonly (string | readonly [string, ...SqlValue[]])[]): void {
    for (const { error } of this.run(connection, ...statements)) {
      assert(error === null, `${error?.code}: ${error?.message}`);
    }
  }

  errorOf(connection: number, sql: string, ...args: readonly SqlValue[]): SqlError | null {
    return this.run(connection, [sql, ...args])[0]?.error ?? null;
  }

  script(connection: number, sql: string): SqlError | null {
    const run = this.start(connection, { kind: 'script', sql });
    this.finish(run);
    return this.output(run).done?.error ?? null;
  }

  disconnect(connection: number): void {
    this.core.accept({ kind: 'disconnect', connection });
    this.turn();
  }

  get cplsSubmitted(): readonly number[] {
    return this.volume.mtrs.map(({ cpl }) => cpl);
  }

  /** Handles a message from the core of any thread. */
  take(message: FromWorker): void {
    switch (message.kind) {
      case 'large-commit':
        this.#unsent.push(message);
        return;
      case 'large-part':
        this.#parts.push(...unpackChanges(message.changes));
        return;
      case 'mtr': {
        if (this.#unsent.length > 0) {
          this.#unsent.push(message);
          return;
        }
        const { cpl } = this.volume.submit({ changes: unpackChanges(message.changes) }, message.inLine);
        assert(cpl === message.cpl, `the core counted on CPL ${message.cpl}, the volume gave ${cpl}`);
        this.#mtrBytes += message.changes.length;
        return;
      }
      case 'output': {
        const output = this.output(message.run);
        output.events.push(...message.events);
        output.bytes += message.bytes;
        output.lsn = message.lsn;
        output.needsConfirmation.push(message.needsConfirmation);
        output.done = message.done;
        if (message.done !== null) this.onDone(message.run);
        return;
      }
      case 'fetch':
        this.onFetch();
        this.#responses.push(this.answer(message));
        this.#responsesAtMs = this.nowMs + this.pageMs;
        return;
      case 'offload':
        this.#offloaded.push(message.read);
        return;
      default:
        this.messages.push(message);
    }
  }

  answer({ request, at, pages }: Extract<FromWorker, { readonly kind: 'fetch' }>): PageResponse {
    if (this.pageError !== null) return { request, error: this.pageError };
    assert(at <= this.volume.vdl, `a fetch at ${at}, above VDL ${this.volume.vdl}`);
    this.volume.readRequests.push({ at, pages: pages.map(toPageNumber) });
    this.volume.pagesRead += pages.length;
    const versions = pages.map((page) => this.volume.pageAt(toPageNumber(page), at));
    const data = new Uint8Array(versions.reduce((sum, v) => sum + v.data.length, 0));
    let offset = 0;
    for (const version of versions) {
      data.set(version.data, offset);
      offset += version.data.length;
    }
    return { request, error: null, at, pages, lsns: versions.map((v) => v.lsn), data };
  }
}

export function stepOf(statement: string | readonly [string, ...SqlValue[]]): Step {
  const [sql, ...args] = typeof statement === 'string' ? [statement] : statement;
  return { statement: { sql, args, namedArgs: [], wantRows: true }, condition: null };
}

export function resultsOf(output: ProgramOutput, count: number): StepResult[] {
  const results = Array.from({ length: count }, () => ({
    rows: [] as SqlValue[][],
    error: null as SqlError | null,
    affectedRows: 0,
    columns: [] as readonly string[],
    skipped: false,
  }));
  let current = results[0];
  for (const event of output.events) {
    switch (event.kind) {
      case 'step-begin':
        current = results[event.step];
        if (current !== undefined) current.columns = event.columns.map((c) => c.name);
        break;
      case 'rows':
        for (const row of event.rows) current?.rows.push([...row]);
        break;
      case 'step-end': {
        const result = results[event.step];
        if (result !== undefined) result.affectedRows = event.affectedRows;
        break;
      }
      case 'step-error': {
        const result = results[event.step];
        if (result !== undefined) result.error = event.error;
        break;
      }
      case 'step-skipped': {
        const result = results[event.step];
        if (result !== undefined) result.skipped = true;
        break;
      }
      default:
        event satisfies never;
    }
  }
  return results;
}

export const SMALL_LIMITS = { pageCacheBytes: 64 * KIB } as const;
