/**
 * Runs one volume's batches in the main thread's SQLite. It uses the SQL threads' handles and output, so the results
 * are theirs. It has no scheduler and no reruns: one call runs the steps, and gives up at the first difficulty.
 *
 * Invariants
 * 1. An attempt succeeds whole, or leaves no trace. It reports no error: the writer thread runs the batch again.
 * 2. What SQLite commits is only staged. A handle whose commit is not submitted is closed, because its cache is wrong.
 * 3. A handle serves one schema and its statistics, which it has loaded as it opened.
 * 4. A transaction stays open only if the writer thread can repeat all of it exactly.
 */
import { isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import { MIB, PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import { type Lsn, toLsn } from '../../../src/log/lsn.ts';
import type { PageChange } from '../../../src/log/record.ts';
import { type EngineLimits, NO_USE, SqlFailure, type SqlValue, type Statement, type Step } from '../api.ts';
import type { OutputMessage } from '../batch-run.ts';
import type { ClientMemory } from '../client-memory.ts';
import { SCHEMA_COOKIE_AT, u32 } from '../database-file/sqlite-header.ts';
import { packChanges } from '../mtr-packing.ts';
import { outcomeOf } from '../worker/replay/replay.ts';
import { StatementInputs } from '../worker/replay/statement-inputs.ts';
import { MaxSize } from '../worker/handle/size-limit.ts';
import { SqlHandle } from '../worker/handle/sql-handle.ts';
import type { HandleEnvironment, HandleUser } from '../worker/handle/handle-types.ts';
import { Output } from '../worker/output.ts';
import { isOutOfMemory } from '../worker/sqlite/sql-errors.ts';
import type { Reader } from '../worker/vfs/page-source.ts';
import type { VolumeView } from '../worker/vfs/volume-file.ts';
import type { BatchSource, ConnectionOptions, MovedStatement } from '../worker-messages.ts';
import { type KnownText, KnownTexts } from './known-texts.ts';
import { ATTEMPT, type Decline, PROGRESS_INSTRUCTIONS, type ShortLimits } from './limits.ts';
import { MainSqlite } from './main-sqlite.ts';
import type { BatchPlan } from './plan.ts';
import type { ShortPages } from './short-pages.ts';

export { MainSqlite };

/** It is thrown often and never shown, so it is not worth a stack trace each time. */
const GIVEN_UP = new TidemarkError('INTERRUPTED', 'the statement needs a SQL thread');
const NO_FAILURE = { error: null, description: null, changeset: null };
const SCHEMA_BYTES = 2 * MIB;
/** Once the instance has this size, further handles get the smaller cache. The shared cache has their pages too. */
const CROWDED = { bytes: 4 * MIB, cacheKib: 16 };
/** The first result of a transaction would wait for the commits whose pages its handle has seen, so it may get another. */
const MAX_ALIKE_HANDLES = 3;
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
  readonly isClone: boolean;
  readonly maxBytes: number | null;
  readonly vdl: Lsn;
  /** The newest commit that has changed the planner's statistics without the schema. */
  readonly statisticsLsn: Lsn;
}

export interface ShortBatch {
  readonly client: { readonly id: number; readonly options: ConnectionOptions };
  readonly run: number;
  readonly source: Extract<BatchSource, { readonly kind: 'steps' }>;
  readonly memory: ClientMemory | null;
  readonly enforcesForeignKeys: boolean;
  readonly plan: BatchPlan;
  readonly nowMs: number;
  /** False while a concurrent transaction might have to know the time that the batch has seen. */
  readonly mayReadClock: boolean;
  /** How long the batch has waited for another client's transaction. */
  readonly lockMs: number;
  /** True if the open transaction is this client's. */
  readonly continues: boolean;
}

export interface Success {
  readonly output: OutputMessage;
  readonly memory: ClientMemory;
  /** The packed MTR, which is part of the volume's pages by now. Null if nothing has changed. */
  readonly changes: Uint8Array | null;
  readonly databasePages: number;
  readonly pagesRead: number;
  readonly statements: number;
  /** The statements after BEGIN, if the transaction stays open. */
  readonly recorded: readonly MovedStatement[];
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
  readonly sqlite: MainSqlite;
  readonly #volume: AttemptedVolume;
  readonly #limits: ShortLimits;
  readonly #env: HandleEnvironment;
  readonly #texts: KnownTexts;
  #handles: SqlHandle[] = [];
  /** The handle of the open transaction. */
  #held: SqlHandle | null = null;
  /** The schema cookie of the handles, and the newest read point that is known to have it. */
  #cookie = -1;
  #cookieAt = -1;
  /** The volume's `statisticsLsn` that the handles have, or -1 if they were opened before it. */
  #statistics = -1;
  #writes = false;
  #staged: Staged | null = null;
  /** The text that is running. */
  #text: KnownText | null = null;

  constructor(sqlite: MainSqlite, volume: AttemptedVolume, limits: ShortLimits) {
    this.sqlite = sqlite;
    this.#volume = volume;
    this.#limits = limits;
    this.givenReadPoint = volume.vdl;
    this.#texts = new KnownTexts(sqlite);
    const { maxRowBytes, maxTransactionBytes } = volume.limits;
    const ownPages = Math.floor((maxTransactionBytes ?? MIB) / PAGE_SIZE_BYTES);
    this.#env = {
      ...sqlite.bindings,
      lib: sqlite.lib,
      features: [],
      thread: 'main',
      cacheKib: sqlite.lib.usedBytes > CROWDED.bytes ? CROWDED.cacheKib : undefined,
      view: this.#view(),
      schemas: { only: 0, at: () => 0 },
      limits: { ...volume.limits, maxRowBytes: Math.min(maxRowBytes, ATTEMPT.valueBytes) },
      databaseName: volume.name,
      readonlyReason: null,
      isClone: volume.isClone,
      progressInstructions: PROGRESS_INSTRUCTIONS,
      enforcesForeignKeys: () => volume.enforcesForeignKeys,
      recordsFates: () => false,
      maxSize: new StrictSize(),
      notes: { autoVacuum: null },
      overlay: { maxPages: () => Math.min(ATTEMPT.pagesChanged, ownPages), spillsTo: () => null },
    };
  }

  /** Returns the reason not to attempt the steps, from what earlier attempts have shown. */
  refusal(steps: readonly Step[], { outcomes, staysOpen }: BatchPlan, nowMs: number): Decline | null {
    for (let i = 0; i < steps.length; i += 1) {
      if (outcomes[i] !== 'ok') continue;
      const text = this.#texts.of((steps[i] as Step).statement.sql);
      if (text.program === null || (staysOpen && text.isRandom)) return 'unfit';
      if (nowMs < text.barredUntilMs) return 'large';
    }
    return null;
  }

  run(batch: ShortBatch): Success | Decline {
    const { sqlite } = this;
    const { plan, nowMs: startMs } = batch;
    sqlite.begin(this.#limits.budgetMs, startMs);
    this.#writes = plan.needsHead;
    this.#staged = null;
    this.#text = null;
    let handle: SqlHandle | null = null;
    let outcome: Success | Decline;
    try {
      if (this.#moveTo(plan.needsHead ? this.#volume.pages.head : this.#volume.vdl))
        handle = batch.continues ? this.#held : this.#lend(batch);
      outcome = handle === null ? 'miss' : this.#runSteps(handle, batch);
    } catch (error) {
      outcome = this.#declineOf(error);
      const text = this.#text as KnownText | null;
      // Another client may have the role that a text needs, but this one is likely to send it again.
      if (outcome === 'large' || (outcome === 'error' && text?.program === undefined))
        text?.strike(startMs, this.#limits.pauseFactor * sqlite.spentMs);
      // SQLite may forget the schema when it runs out of memory.
      if (handle !== null && isOutOfMemory(error)) handle = this.#discard(handle);
    }
    sqlite.end();
    if (typeof outcome === 'string' && handle !== null) this.#giveUp(handle);
    else if (plan.staysOpen && handle !== null) this.#held = handle;
    return outcome;
  }

  /** Rolls back the open transaction, unless it has ended. */
  endTransaction(): void {
    const handle = this.#held;
    this.#held = null;
    this.sqlite.handle = handle;
    handle?.rollback();
  }

  close(): void {
    for (const handle of this.#handles.splice(0)) handle.close();
    this.#texts.clear();
  }

  /** Returns false if the read point's first page is not in memory, or its schema would end the open transaction. */
  #moveTo(at: Lsn): boolean {
    this.givenReadPoint = at;
    const { statisticsLsn } = this.#volume;
    const statistics = at >= statisticsLsn ? statisticsLsn : -1;
    if (at === this.#cookieAt && statistics === this.#statistics) return true;
    const first = this.#volume.pages.peek(1, at);
    if (first === null) return false;
    const cookie = u32(first, SCHEMA_COOKIE_AT);
    const isStale = cookie !== this.#cookie || statistics !== this.#statistics;
    if (isStale && this.#held !== null) return false;
    if (isStale) this.close();
    this.#cookie = cookie;
    this.#statistics = statistics;
    this.#cookieAt = at;
    return true;
  }

  #lend({ client: { options }, memory, plan }: ShortBatch): SqlHandle {
    const handle = this.#idleHandle(options, plan.staysOpen) ?? this.#open(options);
    if (this.#env.maxSize.bytes !== this.#volume.maxBytes) this.#env.maxSize.set(this.#volume.maxBytes);
    this.sqlite.handle = handle;
    handle.lendTo(this, memory);
    handle.followSettings();
    return handle;
  }

  #idleHandle({ role, readonly }: ConnectionOptions, avoidsPending: boolean): SqlHandle | null {
    let alike = 0;
    for (const handle of this.#handles) {
      if (handle.role !== role || handle.readonly !== readonly || handle === this.#held) continue;
      alike += 1;
      if (!avoidsPending || handle.file.newestVersion <= this.#volume.vdl || alike === MAX_ALIKE_HANDLES)
        return handle;
    }
    return null;
  }

  /** Opens a handle at the read point, and parses the schema. */
  #open(options: ConnectionOptions): SqlHandle {
    const { sqlite } = this;
    sqlite.handle = null;
    sqlite.allowGrowth(SCHEMA_BYTES);
    const handle = SqlHandle.open(this.#env, 0, options, () => {});
    if (sqlite.failure !== null) {
      handle.close();
      throw GIVEN_UP;
    }
    this.#handles.push(handle);
    for (const [limit, value] of SQLITE_LIMITS) sqlite.lib.c.sqlite3_limit(handle.database, limit, value);
    return handle;
  }

  #runSteps(handle: SqlHandle, batch: ShortBatch): Success | Decline {
    const { sqlite } = this;
    const { client, source, plan, nowMs, lockMs, mayReadClock } = batch;
    const pagesBefore = handle.file.taken.pages;
    sqlite.handle = handle;
    let posted: OutputMessage | undefined;
    const post = (message: unknown): void => {
      posted = message as OutputMessage;
    };
    const output = new Output(post, client.id, batch.run, source.jsonForm);
    const recorded: MovedStatement[] = [];
    const time = { sinceMs: nowMs - lockMs, lockMs };
    let statements = 0;
    for (let i = 0; i < source.steps.length; i += 1) {
      if (plan.outcomes[i] !== 'ok') {
        output.event({ kind: 'step-skipped', step: i });
        continue;
      }
      const { statement } = source.steps[i] as Step;
      const text = this.#checked(handle, statement.sql, batch.enforcesForeignKeys);
      if (text.program == null) return 'unfit';
      if (text.program.readsClock && !mayReadClock) return 'busy';
      const record = plan.staysOpen && !handle.isAutocommit ? recorded : null;
      if (!this.#step(handle, i, statement, text, output, time, record)) return 'unfit';
      statements += 1;
    }
    if (sqlite.failure !== null || sqlite.bug !== null || handle.isAutocommit === plan.staysOpen)
      throw GIVEN_UP;
    const staged = this.#staged;
    if (staged !== null) output.cover();
    const { hasState, shownLsn, seenLsn, memory, file, isAutocommit, isWriting } = handle;
    output.post(shownLsn, { ...NO_FAILURE, isAutocommit, holdsWriterLock: isWriting, hasState }, seenLsn);
    if (staged !== null && !this.#volume.pages.putOwn(staged.changes, staged.frames)) return 'miss';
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
      recorded,
    };
  }

  #checked(handle: SqlHandle, sql: string, hasKeys: boolean): KnownText {
    const text = this.#texts.of(sql);
    this.#text = text;
    this.sqlite.allowGrowth(ATTEMPT.prepareBytes);
    if (text.program !== undefined && (text.hasKeys || !hasKeys)) return text;
    text.program = handle.keepingCounts(() => this.sqlite.programs.check(handle, sql));
    // Only the writer thread can tell all handles that their statistics are outdated.
    if (handle.changesStatistics) text.program = null;
    text.hasKeys = hasKeys;
    return text;
  }

  /** Returns false if the step must be recorded, and the writer thread could not repeat it. */
  #step(
    handle: SqlHandle,
    step: number,
    request: Statement,
    text: KnownText,
    output: Output,
    time: { sinceMs: number; lockMs: number },
    record: MovedStatement[] | null,
  ): boolean {
    const { sqlite } = this;
    const pagesBefore = handle.file.taken.pages;
    const statement = handle.prepare(request.sql);
    const valueBytes = Math.min(text.program?.valueBytes ?? 0, this.#env.limits.maxRowBytes);
    const usualBytes = sqlite.lib.c.sqlite3_limit(handle.database, LIMIT.length, valueBytes);
    const first = record && { inputs: new StatementInputs(), changes: new Map() };
    const kept: SqlValue[][] = [];
    let isBetweenRows = false;
    try {
      const { mayWrite } = statement;
      if ((mayWrite && !this.#writes) || (step > 0 && sqlite.isLate())) throw GIVEN_UP;
      sqlite.allowGrowth(ATTEMPT.runBytes);
      const changesBefore = mayWrite ? handle.totalChanges : 0n;
      const commitBefore = handle.lastCommit;
      statement.bind(request);
      let rows = 0;
      for (; ; rows += 1) {
        isBetweenRows =
          first === null
            ? handle.step(statement)
            : sqlite.inputs.step(handle, statement, first.inputs, first.changes);
        if (rows === 0) output.begin(step, statement);
        if (!isBetweenRows) break;
        if (request.wantRows) output.row(statement, null);
        if (request.wantRows && first !== null) kept.push(statement.row());
        if (output.bytes > ATTEMPT.outputBytes) sqlite.failure ??= 'large';
        if (sqlite.failure !== null) throw GIVEN_UP;
        isBetweenRows = false;
      }
      const affectedRows = statement.changesRows ? handle.changes : 0;
      const pagesRead = handle.file.taken.pages - pagesBefore;
      const [nowMs, { sinceMs, lockMs }] = [sqlite.look(), time];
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
        use: pagesRead === 0 && lockMs === 0 ? undefined : { ...NO_USE, pagesRead, lockMs },
      });
      time.sinceMs = nowMs;
      time.lockMs = 0;
      text.forgive();
      if (first === null) return true;
      const { inputs, changes } = first;
      record?.push({
        request,
        timeMs: inputs.timeMs,
        rows: kept,
        changes,
        outcome: outcomeOf(handle, statement),
      });
      // In the writer thread, the journal draws from the same random numbers, so the statement would get others.
      text.isRandom ||= inputs.seed !== null;
      return !text.isRandom;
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
    const { failure, bug } = this.sqlite;
    if (bug !== null) throw bug.error;
    if (!(error instanceof SqlFailure) && !isTidemarkError(error)) throw error;
    if (failure !== null) return failure;
    const code = error instanceof SqlFailure ? error.error.code : error.code;
    const isLarge = isOutOfMemory(error) || code === 'SQLITE_TOOBIG' || code === 'SQLITE_FULL';
    return isLarge ? 'large' : 'error';
  }

  #giveUp(handle: SqlHandle): void {
    handle.rollback();
    if (this.#staged !== null) this.#discard(handle);
  }

  #discard(handle: SqlHandle): null {
    this.sqlite.end();
    handle.rollback();
    this.#handles = this.#handles.filter((other) => other !== handle);
    if (handle === this.#held) this.#held = null;
    handle.close();
    return null;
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
    const data = this.sqlite.isLate() ? null : pages.peek(page, at, frame);
    if (data === null) {
      this.sqlite.failure ??= 'miss';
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
