/**
 * The statements of a transaction that does not hold the writer lock, each with everything that its client
 * learned from it. replay.ts runs them again on a newer state.
 *
 * A concurrent transaction records reads and writes, and takes the lock when it exceeds a limit. A deferred
 * transaction records its reads until its first write, and only loses its transcript at a limit.
 */
import { scaledToMemory } from '../../../../src/adapters/process-memory.ts';
import { MIB, PAGE_SIZE_BYTES } from '../../../../src/base/limits.ts';
import type { Lsn } from '../../../../src/log/lsn.ts';
import type { SqlError, SqlFailure, SqlValue, Statement } from '../../api.ts';
import type { ClientMemory } from '../../client-memory.ts';
import type { RowChanges, StatementSuccess } from '../../worker-messages.ts';
import type { SchemaVersion } from '../handle/schema-versions.ts';
import type { SqlHandle } from '../handle/sql-handle.ts';
import type { VolumeFile } from '../vfs/volume-file.ts';
import type { StatementInputs } from './statement-inputs.ts';

/** These limits bound a transaction's memory, and the time for which its replay holds the writer lock. */
export const TRANSCRIPT_LIMITS = {
  statements: 1_000,
  /** The size of the SQL texts, arguments and results. */
  bytes: MIB,
  /** The changed pages that no longer fit into SQLite's own cache. */
  spilledPages: 256,
  pagesRead: 4_096,
  /** SQLite's progress handler runs every 2,000 instructions, so this is some tens of milliseconds. */
  progressCalls: 500,
  /** The size of all of a volume's transcripts and their spilled pages. */
  volumeBytes: 64 * MIB,
} as const;

/** Estimates of the memory that a recorded statement, row and value take besides their content. */
const STATEMENT_BYTES = 400;
const ROW_BYTES = 48;
const VALUE_BYTES = 24;

/** The errors that depend only on the statement and the data. Any other error may not recur in a replay. */
const REPEATABLE_ERRORS: ReadonlySet<string> = new Set([
  'SQLITE_CONSTRAINT',
  'SQLITE_ERROR',
  'SQLITE_MISMATCH',
  'SQLITE_TOOBIG',
  'NOT_UTF8',
]);

export function isRepeatableError({ code }: SqlError): boolean {
  return REPEATABLE_ERRORS.has(code);
}

export type Outcome = StatementSuccess | { readonly kind: 'error'; readonly error: SqlError };

/** The rowids from `first` on, which an INSERT uses by running as `sql` (concurrency.ts). */
export interface Reservation {
  readonly sql: string;
  readonly first: bigint;
}

export interface RecordedStatement {
  readonly request: Statement;
  readonly inputs: StatementInputs;
  readonly reservation: Reservation | null;
  readonly rows: readonly (readonly SqlValue[])[];
  readonly outcome: Outcome;
  /** The rows that the statement changed on the transaction's snapshot. */
  changes: RowChanges;
}

/** What the replay of one statement has found. */
export interface Rerun {
  readonly recorded: RecordedStatement;
  readonly changes: RowChanges;
  /** True if the statement's table has had a rowid above the reserved ones. */
  isBelowNewest: boolean;
}

/** The memory that the transcripts of one volume use together. */
export interface TranscriptMemory {
  bytes: number;
}

/** The part of a client's connection that recording and replaying need. connection.ts describes it. */
export interface TransactionOwner {
  readonly readonly: boolean;
  readonly hasChangedSchema: boolean;
  readonly transcript: Transcript | null;
  overtakenTables: ReadonlySet<string> | null;
  lost: SqlFailure | null;
  givenReadPoint: Lsn | null;
  endTranscript(): Transcript | null;
}

export class Transcript {
  /** The statement that begins the replay's transaction. */
  readonly opening: string;
  /** The client's state when a concurrent transaction began, or null for a deferred transaction. */
  readonly start: ClientMemory | null;
  /** The volume's setting may change before the replay. */
  readonly enforcesForeignKeys: boolean;
  readonly statements: RecordedStatement[] = [];
  /** True if the client learned something about the schema that no recorded statement shows. */
  dependsOnSchema = false;
  /** False if the client learned something that a replay cannot verify. */
  isRepeatable = true;
  /** The schema version at which the transaction was last suspended. */
  suspendedAt: SchemaVersion | null = null;
  /** The file of the transaction's handle, or null while the transaction is suspended. */
  #file: VolumeFile | null = null;
  readonly #memory: TranscriptMemory;
  /** Added to the file's page counter, this gives the number of pages that the transaction has read. */
  #pagesOffset = 0;
  /** The rows of the running statement, or null between statements. */
  #rows: (readonly SqlValue[])[] | null = null;
  #bytes = 0;
  #spilledBytes = 0;
  #progressCalls = 0;

  constructor(opening: string, start: ClientMemory | null, handle: SqlHandle, memory: TranscriptMemory) {
    this.opening = opening;
    this.start = start;
    this.enforcesForeignKeys = handle.enforcesForeignKeys;
    this.#memory = memory;
    this.attach(handle.file);
  }

  get isConcurrent(): boolean {
    return this.start !== null;
  }

  get isOverLimit(): boolean {
    return (
      this.statements.length > TRANSCRIPT_LIMITS.statements ||
      this.#bytes > TRANSCRIPT_LIMITS.bytes ||
      (this.#file?.overlayPages ?? 0) > TRANSCRIPT_LIMITS.spilledPages ||
      (this.#file?.taken.pages ?? 0) + this.#pagesOffset > TRANSCRIPT_LIMITS.pagesRead ||
      this.#progressCalls > TRANSCRIPT_LIMITS.progressCalls ||
      this.#memory.bytes > scaledToMemory(TRANSCRIPT_LIMITS.volumeBytes)
    );
  }

  /** True if the running statement must stop, and run again under the writer lock. */
  get mustStop(): boolean {
    return this.#rows !== null && this.isConcurrent && this.isOverLimit;
  }

  /** Returns true if the statement can be recorded, unless its result or its work exceeds a limit. */
  hasRoomFor(request: Statement): boolean {
    return (
      !this.isOverLimit &&
      this.statements.length < TRANSCRIPT_LIMITS.statements &&
      this.#bytes + requestBytes(request) <= TRANSCRIPT_LIMITS.bytes
    );
  }

  beginStatement(request: Statement): void {
    this.#rows = [];
    this.#grow(requestBytes(request));
  }

  addRow(row: readonly SqlValue[]): void {
    this.#rows?.push(row);
    let bytes = ROW_BYTES;
    for (const value of row) bytes += valueBytes(value);
    this.#grow(bytes);
  }

  countProgress(): void {
    this.#progressCalls += 1;
  }

  endStatement(statement: Omit<RecordedStatement, 'rows'>): void {
    const { outcome } = statement;
    if (outcome.kind === 'error' && !isRepeatableError(outcome.error)) this.isRepeatable = false;
    this.statements.push({ ...statement, rows: this.#rows ?? [] });
    this.#rows = null;
    this.#countSpilledPages();
  }

  /** Forgets the running statement, of which the client has received nothing. */
  discardStatement(): void {
    this.#rows = null;
  }

  /** Ends the recording and returns its memory to the volume's budget. Call it once. */
  release(): void {
    this.detach();
    this.#memory.bytes -= this.#bytes;
  }

  /** Starts to run on `file`. A concurrent transaction writes to it without the writer lock. */
  attach(file: VolumeFile): void {
    this.#file = file;
    this.#pagesOffset -= file.taken.pages;
    file.isPrivate = this.isConcurrent;
  }

  detach(): void {
    if (this.#file === null) return;
    this.#pagesOffset += this.#file.taken.pages;
    this.#file.isPrivate = false;
    this.#file = null;
    this.#countSpilledPages();
  }

  #countSpilledPages(): void {
    const spilledBytes = (this.#file?.overlayPages ?? 0) * PAGE_SIZE_BYTES;
    this.#memory.bytes += spilledBytes - this.#spilledBytes;
    this.#spilledBytes = spilledBytes;
  }

  #grow(bytes: number): void {
    this.#bytes += bytes;
    this.#memory.bytes += bytes;
  }
}

function requestBytes({ sql, args, namedArgs }: Statement): number {
  let bytes = STATEMENT_BYTES + sql.length;
  for (const value of args) bytes += valueBytes(value);
  for (const { name, value } of namedArgs) bytes += name.length + valueBytes(value);
  return bytes;
}

function valueBytes(value: SqlValue): number {
  return VALUE_BYTES + (typeof value === 'string' || value instanceof Uint8Array ? value.length : 0);
}
