/**
 * Runs one volume's batches in the main thread's SQLite. It uses the SQL threads' handles and output, so the results
 * are theirs. It has no scheduler and no reruns: one call runs the steps, and gives up at the first difficulty.
 *
 * Invariants
 * 1. An attempt succeeds whole, or leaves no trace. It reports no error: the writer thread runs the batch again.
 * 2. What SQLite commits is only staged. A handle whose commit is not submitted is closed, because its cache is wrong.
 * 3. A handle serves one schema, which it has parsed as it opened.
 */
import { performance } from 'node:perf_hooks';
import { isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import { MIB, PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import { type Lsn, toLsn } from '../../../src/log/lsn.ts';
import type { PageChange } from '../../../src/log/record.ts';
import { type EngineLimits, type JsonForm, NO_USE, SqlFailure, type Statement, type Step } from '../api.ts';
import type { OutputMessage } from '../batch-run.ts';
import type { ClientMemory } from '../client-memory.ts';
import { SCHEMA_COOKIE_AT, u32 } from '../database-file/sqlite-header.ts';
import { packChanges } from '../mtr-packing.ts';
import { MaxSize } from '../worker/handle/size-limit.ts';
import { type HandleEnvironment, type HandleUser, SqlHandle } from '../worker/handle/sql-handle.ts';
import { Output } from '../worker/output.ts';
import type { Reader } from '../worker/vfs/page-source.ts';
import type { VolumeView } from '../worker/vfs/volume-file.ts';
import type { ConnectionOptions } from '../worker-messages.ts';
import { type KnownText, KnownTexts } from './known-texts.ts';
import { ATTEMPT, type Decline, PROGRESS_INSTRUCTIONS, type ShortLimits } from './limits.ts';
import { MainSqlite } from './main-sqlite.ts';
import type { BatchPlan } from './plan.ts';
import type { ShortPages } from './short-pages.ts';

export { MainSqlite };

/** It is thrown often and never shown, so it is not worth a stack trace each time. */
const GIVEN_UP = new TidemarkError('INTERRUPTED', 'the statement needs a SQL thread');
const SCHEMA_BYTES = 2 * MIB;
const LIMIT = { length: 0, expressionDepth: 3, compoundSelect: 4, instructions: 5, likePattern: 8 };
/** Real statements stay far below these. They bound the time of preparing a hostile one. */
const SQLITE_LIMITS = [
  [LIMIT.expressionDepth, 100],
  [LIMIT.compoundSelect, 32],
  [LIMIT.instructions, 4_096],
  [LIMIT.likePattern, ATTEMPT.likePatternBytes],
] as const;

export interface AttemptedVolume {
  readonly name: string;
  readonly limits: EngineLimits;
  readonly pages: ShortPages;
  readonly enforcesForeignKeys: boolean;
  readonly maxBytes: number | null;
  readonly vdl: Lsn;
}

export interface ShortBatch {
  readonly connection: number;
  readonly run: number;
  readonly options: ConnectionOptions;
  readonly memory: ClientMemory | null;
  readonly steps: readonly Step[];
  readonly jsonForm: JsonForm | undefined;
}

export interface Success {
  readonly output: OutputMessage;
  readonly memory: ClientMemory;
  /** The packed MTR, which is part of the volume's pages by now. Null if nothing has changed. */
  readonly changes: Uint8Array | null;
  readonly databasePages: number;
  readonly pagesRead: number;
  readonly statements: number;
}

interface Staged {
  readonly changes: readonly PageChange[];
  readonly frames: readonly Uint8Array[];
}

/** Only the writer thread gives deletions more room, because it keeps the record for that. */
class StrictSize extends MaxSize {
  override allowedBytes(): number {
    return this.bytes ?? Number.POSITIVE_INFINITY;
  }
}

export class AttemptRunner implements HandleUser {
  readonly client = Symbol();
  readonly isClosing = false;
  readonly options: ConnectionOptions = { readonly: false, role: 'schema' };
  givenReadPoint: Lsn;
  readonly #sqlite: MainSqlite;
  readonly #volume: AttemptedVolume;
  readonly #limits: ShortLimits;
  readonly #env: HandleEnvironment;
  readonly #texts = new KnownTexts();
  #handles: SqlHandle[] = [];
  /** The schema cookie of the handles, and the newest read point that is known to have it. */
  #cookie = -1;
  #cookieAt = -1;
  #writes = false;
  #staged: Staged | null = null;
  /** The text that is running. */
  #text: KnownText | null = null;

  constructor(sqlite: MainSqlite, volume: AttemptedVolume, limits: ShortLimits) {
    this.#sqlite = sqlite;
    this.#volume = volume;
    this.#limits = limits;
    this.givenReadPoint = volume.vdl;
    const { vfs, authorizerCallback, progressCallback, changesets, changeCounts } = sqlite.bindings;
    const { maxRowBytes, maxTransactionBytes } = volume.limits;
    const maxPages = Math.min(
      ATTEMPT.pagesChanged,
      Math.floor((maxTransactionBytes ?? MIB) / PAGE_SIZE_BYTES),
    );
    this.#env = {
      lib: sqlite.lib,
      vfs,
      thread: 'main',
      view: this.#view(),
      schemas: { only: 0, at: () => 0 },
      limits: { ...volume.limits, maxRowBytes: Math.min(maxRowBytes, ATTEMPT.valueBytes) },
      databaseName: volume.name,
      readonlyReason: null,
      authorizerCallback,
      progressCallback,
      progressInstructions: PROGRESS_INSTRUCTIONS,
      changesets,
      changeCounts,
      planMasks: sqlite.bindings.planMasks,
      quotedStrings: sqlite.bindings.quotedStrings,
      statementBudget: sqlite.bindings.statementBudget,
      enforcesForeignKeys: () => volume.enforcesForeignKeys,
      recordsFates: () => false,
      maxSize: new StrictSize(),
      notes: { autoVacuum: null },
      overlay: { maxPages: () => maxPages, spillsTo: () => null },
    };
  }

  /** Returns the reason not to attempt the steps, from what earlier attempts have shown. */
  refusal(steps: readonly Step[], { outcomes }: BatchPlan, nowMs: number): Decline | null {
    for (let i = 0; i < steps.length; i += 1) {
      if (outcomes[i] !== 'ok') continue;
      const text = this.#texts.of((steps[i] as Step).statement.sql);
      if (text.program === null) return 'unfit';
      if (nowMs < text.barredUntilMs) return 'large';
    }
    return null;
  }

  /** Moves to the read point. Returns false if its first page is not in memory. */
  moveTo(at: Lsn): boolean {
    this.givenReadPoint = at;
    if (at === this.#cookieAt) return true;
    const first = this.#volume.pages.peek(1, at);
    if (first === null) return false;
    const cookie = u32(first, SCHEMA_COOKIE_AT);
    if (cookie !== this.#cookie) this.close();
    this.#cookie = cookie;
    this.#cookieAt = at;
    return true;
  }

  handleFor({ role, readonly }: ConnectionOptions): SqlHandle | null {
    for (const handle of this.#handles)
      if (handle.role === role && handle.readonly === readonly) return handle;
    return null;
  }

  /** Opens a handle at the read point, and parses the schema. */
  open(options: ConnectionOptions, startMs: number): SqlHandle | Decline {
    const sqlite = this.#sqlite;
    sqlite.handle = null;
    sqlite.begin(startMs + this.#limits.schemaMs);
    sqlite.allowGrowth(SCHEMA_BYTES);
    try {
      const handle = SqlHandle.open(this.#env, 0, options, () => {});
      this.#handles.push(handle);
      for (const [limit, value] of SQLITE_LIMITS) sqlite.lib.c.sqlite3_limit(handle.database, limit, value);
      if (sqlite.failure === null) return handle;
      this.#discard(handle);
      return sqlite.failure;
    } catch (error) {
      return this.#declineOf(error);
    } finally {
      sqlite.end();
    }
  }

  /** `mayReadClock` is false while a concurrent transaction might have to know the time that the batch has seen. */
  run(
    handle: SqlHandle,
    batch: ShortBatch,
    plan: BatchPlan,
    mayReadClock: boolean,
    startMs: number,
  ): Success | Decline {
    const sqlite = this.#sqlite;
    const pagesBefore = handle.file.taken.pages;
    sqlite.handle = handle;
    this.#writes = plan.writes;
    this.#staged = null;
    this.#text = null;
    let posted: OutputMessage | undefined;
    const post = (message: unknown): void => {
      posted = message as OutputMessage;
    };
    const output = new Output(post, batch.connection, batch.run, batch.jsonForm);
    let statements = 0;
    try {
      if (this.#env.maxSize.bytes !== this.#volume.maxBytes) this.#env.maxSize.set(this.#volume.maxBytes);
      handle.lendTo(this, batch.memory);
      handle.followSettings();
      sqlite.begin(startMs + this.#limits.attemptMs);
      const hasKeys = batch.memory?.foreignKeys ?? this.#volume.enforcesForeignKeys;
      let sinceMs = startMs;
      for (let i = 0; i < batch.steps.length; i += 1) {
        if (plan.outcomes[i] !== 'ok') {
          output.event({ kind: 'step-skipped', step: i });
          continue;
        }
        const { statement } = batch.steps[i] as Step;
        const text = this.#checked(handle, statement.sql, hasKeys);
        if (text.program == null) return this.#giveUp(handle, 'unfit');
        if (text.program.readsClock && !mayReadClock) return this.#giveUp(handle, 'busy');
        sinceMs = this.#step(handle, i, statement, text, output, sinceMs);
        statements += 1;
      }
      if (sqlite.failure !== null || sqlite.bug !== null || !handle.isAutocommit) throw GIVEN_UP;
    } catch (error) {
      const decline = this.#declineOf(error);
      if (decline === 'large') (this.#text as KnownText | null)?.strike(startMs, this.#limits.barMs);
      return this.#giveUp(handle, decline, isOutOfMemory(error));
    }
    sqlite.end();
    const staged = this.#staged as Staged | null;
    if (staged !== null) output.cover();
    const { hasState, shownLsn, seenLsn, memory, file } = handle;
    const done = { isAutocommit: true, holdsWriterLock: false, hasState };
    output.post(shownLsn, { ...done, error: null, description: null, changeset: null }, seenLsn);
    if (staged !== null && !this.#volume.pages.putOwn(staged.changes, staged.frames))
      return this.#giveUp(handle, 'miss');
    // The commit has not changed the schema.
    if (staged !== null) this.#cookieAt = this.#volume.pages.head;
    this.#staged = null;
    return {
      output: posted as OutputMessage,
      memory,
      changes: staged && packChanges(staged.changes),
      databasePages: file.knownSizePages,
      pagesRead: file.taken.pages - pagesBefore,
      statements,
    };
  }

  close(): void {
    for (const handle of this.#handles.splice(0)) handle.close();
    this.#texts.clear();
  }

  #checked(handle: SqlHandle, sql: string, hasKeys: boolean): KnownText {
    const text = this.#texts.of(sql);
    this.#text = text;
    this.#sqlite.allowGrowth(ATTEMPT.prepareBytes);
    if (text.program !== undefined && (text.hasKeys || !hasKeys)) return text;
    try {
      text.program = handle.keepingCounts(() => this.#sqlite.programs.check(handle, sql));
      text.hasKeys = hasKeys;
    } catch (error) {
      // Another client may have the role, but this one is likely to send the text again.
      if (this.#sqlite.failure === null) text.strike(performance.now(), this.#limits.barMs);
      throw error;
    }
    return text;
  }

  /** Returns the time at which the step has ended. */
  #step(
    handle: SqlHandle,
    step: number,
    request: Statement,
    text: KnownText,
    output: Output,
    sinceMs: number,
  ): number {
    const sqlite = this.#sqlite;
    const pagesBefore = handle.file.taken.pages;
    const statement = handle.prepare(request.sql);
    const valueBytes = Math.min(text.program?.valueBytes ?? 0, this.#env.limits.maxRowBytes);
    const usualBytes = sqlite.lib.c.sqlite3_limit(handle.database, LIMIT.length, valueBytes);
    let isBetweenRows = false;
    try {
      const { mayWrite } = statement;
      if (mayWrite && !this.#writes) throw GIVEN_UP;
      sqlite.allowGrowth(ATTEMPT.runBytes);
      const changesBefore = mayWrite ? handle.totalChanges : 0n;
      const commitBefore = handle.lastCommit;
      statement.bind(request);
      let hasRow = handle.step(statement);
      let rows = 0;
      isBetweenRows = hasRow;
      output.begin(step, statement);
      for (; hasRow; rows += 1) {
        isBetweenRows = true;
        if (request.wantRows) output.row(statement, null);
        if (output.bytes > ATTEMPT.outputBytes) sqlite.failure ??= 'large';
        if (sqlite.failure !== null) throw GIVEN_UP;
        isBetweenRows = false;
        hasRow = handle.step(statement);
      }
      const affectedRows = statement.changesRows ? handle.changes : 0;
      const pagesRead = handle.file.taken.pages - pagesBefore;
      const nowMs = performance.now();
      output.event({
        kind: 'step-end',
        step,
        affectedRows,
        lastInsertRowid: handle.lastInsertRowid,
        rowsRead: statement.rowsRead(rows, affectedRows),
        rowsWritten: mayWrite ? Number(handle.totalChanges - changesBefore) : 0,
        // A whole number of microseconds is printed faster.
        durationMs: Math.round((nowMs - sinceMs) * 1_000) / 1_000,
        commitLsn: handle.lastCommit === commitBefore ? undefined : handle.lastCommit,
        use: pagesRead === 0 ? undefined : { ...NO_USE, pagesRead },
      });
      text.forgive();
      return nowMs;
    } catch (error) {
      sqlite.end();
      // The statement wrote before its first row, and a mere reset would commit that.
      if (isBetweenRows && statement.mayWrite) handle.abort(statement);
      throw error;
    } finally {
      handle.finish(statement);
      sqlite.lib.c.sqlite3_limit(handle.database, LIMIT.length, usualBytes);
    }
  }

  /** Throws what no statement can have caused. */
  #declineOf(error: unknown): Decline {
    const { failure, bug } = this.#sqlite;
    if (bug !== null) throw bug.error;
    if (!(error instanceof SqlFailure) && !isTidemarkError(error)) throw error;
    if (failure !== null) return failure;
    const code = error instanceof SqlFailure ? error.error.code : error.code;
    const isLarge = isOutOfMemory(error) || code === 'SQLITE_TOOBIG' || code === 'SQLITE_FULL';
    return isLarge ? 'large' : 'error';
  }

  /** SQLite may forget the schema when it runs out of memory. */
  #giveUp(handle: SqlHandle, decline: Decline, mayHaveLostSchema = false): Decline {
    this.#sqlite.end();
    handle.rollback();
    if (this.#staged !== null || mayHaveLostSchema) this.#discard(handle);
    this.#staged = null;
    return decline;
  }

  #discard(handle: SqlHandle): void {
    this.#handles = this.#handles.filter((other) => other !== handle);
    handle.close();
  }

  #view(): VolumeView {
    const { pages } = this.#volume;
    const readPoint = (): Lsn => this.givenReadPoint;
    return {
      cache: pages,
      source: { read: (page, at, reader, frame) => this.#read(page, at, reader, frame) },
      head: () => pages.head,
      readableHead: readPoint,
      vdl: readPoint,
      submit: (changes, frames) => {
        this.#staged = { changes, frames };
        return toLsn(pages.head + changes.length);
      },
      submitLarge: () => {
        throw GIVEN_UP;
      },
      schemaChanged: () => {},
      readPointTaken: () => {},
      readPointLeft: () => {},
    };
  }

  #read(page: number, at: Lsn, reader: Reader, frame?: Uint8Array): Uint8Array {
    const { pages } = this.#volume;
    const data = this.#sqlite.takePage() ? pages.peek(page, at, frame) : null;
    if (data === null) {
      this.#sqlite.failure ??= 'miss';
      throw GIVEN_UP;
    }
    reader.taken.pages += 1;
    reader.noteVersion(pages.returnedLsn);
    return data;
  }

  // The handle calls the following methods.

  holdsWriterLock(): boolean {
    return this.#writes;
  }

  stopReason(): null {
    return null;
  }

  duringStep(): void {}
}

function isOutOfMemory(error: unknown): boolean {
  return error instanceof SqlFailure
    ? error.error.code === 'SQLITE_NOMEM'
    : isTidemarkError(error, 'OVERLOADED');
}
