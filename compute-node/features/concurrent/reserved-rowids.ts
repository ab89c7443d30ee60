/**
 * Gives each INSERT of a concurrent transaction rowids that no other transaction uses, as a sequence does.
 * SQLite would give all of them the same next rowid, and every client learns its rowid from the result, so
 * any two inserts into one table would conflict.
 *
 * 1. While a concurrent transaction is open, the holder of the writer lock also avoids the reserved rowids.
 * 2. Reservations only prevent conflicts. An INSERT that is not recognized may take a reserved rowid, so the
 *    replay checks that its rowids are still unused. Otherwise INSERT OR REPLACE could overwrite another row.
 */
import { KIB } from '../../../src/base/limits.ts';
import type { Lsn } from '../../../src/log/lsn.ts';
import { SqlFailure, type SqlValue, type Statement } from '../../engine/api.ts';
import { foldName, quoted } from '../../engine/sql/names.ts';
import { firstWords } from '../../engine/sql/words.ts';
import type { SchemaVersion } from '../../engine/worker/handle/schema-versions.ts';
import type { SqlHandle } from '../../engine/worker/handle/sql-handle.ts';
import { argumentFor, type PreparedStatement } from '../../engine/worker/sqlite/statement.ts';
import { parseInsert, type RewrittenInsert, rewriteInsert } from './insert-syntax.ts';
import { readTableKey, type TableKey } from './table-key.ts';
import type { Reservation } from '../../engine/worker/replay/transcript.ts';

/** Longer statements are not parsed, because tokenizing them would delay other clients. */
const MAX_SQL_LENGTH = 256 * KIB;
const MAX_CACHED_SQL_LENGTH = 4 * KIB;
/** Each of the maps below is cleared when it reaches this size. */
const MAX_ENTRIES = 1_000;
const MAX_ROWID = 2n ** 63n - 1n;

interface InsertPlan extends RewrittenInsert {
  readonly key: TableKey;
}

declare module '../../engine/worker/replay/transcript.ts' {
  interface Reservation {
    /** It has one rowid for each row of the plan. */
    readonly plan: InsertPlan;
  }
}

/** One table's counter. */
class Counter {
  /** The highest rowid that a concurrent transaction has reserved. */
  reserved: bigint | null = null;
  /** The highest rowid that a holder of the writer lock has used. Older snapshots do not show it. */
  used: bigint | null = null;
  /** AUTOINCREMENT: an unrecognized INSERT may have used the rowids up to this one, even if they are free. */
  suspect = 0n;
  /** The values that sqlite_sequence has if the last recognized INSERT was rolled back or committed. */
  #sequenceBefore: bigint;
  #sequenceAfter: bigint;
  #head: Lsn | null = null;

  constructor(sequence: bigint) {
    this.#sequenceBefore = sequence;
    this.#sequenceAfter = sequence;
  }

  /** Records that the holder of the writer lock, which sees `sequence` at `head`, inserts up to `last`. */
  use(last: bigint, sequence: bigint, head: Lsn): void {
    this.used = highest(last, this.used);
    if (sequence !== this.#sequenceBefore && sequence !== this.#sequenceAfter)
      this.suspect = highest(sequence, this.suspect);
    if (head !== this.#head) this.#sequenceBefore = sequence;
    this.#head = head;
    this.#sequenceAfter = highest(last, sequence);
  }
}

export class ReservedRowids {
  readonly #head: () => Lsn;
  readonly #counters = new Map<string, Counter>();
  /** The plans by SQL text and the keys by table, both for `#schema`. */
  readonly #plans = new Map<string, InsertPlan | null>();
  readonly #keys = new Map<string, TableKey | null>();
  #schema: SchemaVersion | null = null;

  constructor(head: () => Lsn) {
    this.#head = head;
  }

  /** Forgets the counters. Call it only while no transaction has uncommitted rows. */
  reset(): void {
    this.#counters.clear();
  }

  /** Returns the rowids that the statement must use, or null if it runs as it is. */
  reserve(handle: SqlHandle, statement: PreparedStatement, request: Statement): Reservation | null {
    const plan = this.#planOf(handle, statement, request.sql);
    if (plan === null) return null;
    const isNull = (index: number): boolean =>
      argumentFor(statement.parameters[index] ?? null, index, request.args, request.namedArgs) === null;
    if (!plan.keyParameters.every(isNull)) return null;

    const { key, rowCount } = plan;
    const sequence = sequenceOf(handle, key);
    const natural = nextRowidOf(handle, key, sequence);
    const counter = this.#counterOf(key, sequence);
    const { isPrivate } = handle.file;
    const first = highest(highest(natural - 1n, counter.reserved), isPrivate ? counter.used : null) + 1n;
    const last = first + BigInt(rowCount - 1);
    if (last > MAX_ROWID) return null;
    if (isPrivate) counter.reserved = last;
    else counter.use(last, sequence, this.#head());
    return isPrivate || first !== natural ? { sql: plan.sql, plan, first } : null;
  }

  /** Frees the rowids of a statement that is going to run again, unless later ones have been reserved. */
  giveBack({ plan, first }: Reservation): void {
    const counter = this.#counters.get(plan.key.table);
    if (counter?.reserved === first + BigInt(plan.rowCount - 1)) counter.reserved = first - 1n;
  }

  /** Returns true if a replay can use the reservation (rule 2). */
  claim(handle: SqlHandle, statement: PreparedStatement, sql: string, { plan, first }: Reservation): boolean {
    // The schema may have changed since the statement was rewritten.
    const current = this.#planOf(handle, statement, sql);
    if (current?.sql !== plan.sql) return false;
    const { key } = current;
    const last = first + BigInt(plan.rowCount - 1);
    const taken = `SELECT 1 FROM main.${quoted(key.table)} WHERE ${quoted(key.name)} BETWEEN ? AND ?`;
    if (integerOf(handle, taken, [first, last]) !== null) return false;
    // A transaction that resumes without the lock is replayed again if the rest of this check matters.
    if (handle.file.isPrivate) return true;
    const sequence = sequenceOf(handle, key);
    const counter = this.#counterOf(key, 0n);
    counter.use(last, sequence, this.#head());
    // AUTOINCREMENT promises that the rowid of a deleted row is never used again.
    return !key.isAutoincrement || first > counter.suspect;
  }

  #counterOf({ table }: TableKey, sequence: bigint): Counter {
    return cached(this.#counters, table, () => new Counter(sequence));
  }

  #planOf(handle: SqlHandle, statement: PreparedStatement, sql: string): InsertPlan | null {
    const [verb] = firstWords(sql, 1);
    if ((verb !== 'INSERT' && verb !== 'REPLACE') || sql.length > MAX_SQL_LENGTH) return null;
    const { schema } = handle.shareReadPoint();
    if (schema !== this.#schema) {
      this.#schema = schema;
      this.#plans.clear();
      this.#keys.clear();
    }
    const create = (): InsertPlan | null => this.#createPlan(handle, statement, sql);
    const plan = sql.length > MAX_CACHED_SQL_LENGTH ? create() : cached(this.#plans, sql, create);
    if (plan === null || !handle.hasState) return plan;
    // A temporary table may hide the table, and a temporary trigger may insert into it.
    const hiding = "SELECT 1 FROM sqlite_temp_schema WHERE type = 'trigger' OR name = ? COLLATE NOCASE";
    return integerOf(handle, hiding, [plan.key.table]) === null ? plan : null;
  }

  #createPlan(handle: SqlHandle, statement: PreparedStatement, sql: string): InsertPlan | null {
    const insert = parseInsert(sql);
    if (insert === null) return null;
    const key = cached(this.#keys, foldName(insert.table), () => readKeyIfPossible(handle, insert.table));
    if (key === null) return null;
    const rewritten = rewriteInsert(insert, key, statement.parameters.length);
    return rewritten === null ? null : { ...rewritten, key };
  }
}

/** A user's table with the name of a PRAGMA function would break the queries. */
function readKeyIfPossible(handle: SqlHandle, table: string): TableKey | null {
  try {
    return readTableKey(handle, table);
  } catch (thrown) {
    if (thrown instanceof SqlFailure && thrown.error.code === 'SQLITE_ERROR') return null;
    throw thrown;
  }
}

/** Returns true if SQLite would now choose a higher rowid than the reservation has. */
export function isBelowNewest(handle: SqlHandle, { plan: { key }, first }: Reservation): boolean {
  return first < nextRowidOf(handle, key, sequenceOf(handle, key));
}

/** Returns the rowid that SQLite would choose. */
function nextRowidOf(handle: SqlHandle, key: TableKey, sequence: bigint): bigint {
  const largest = integerOf(handle, `SELECT max(${quoted(key.name)}) FROM main.${quoted(key.table)}`, []);
  return highest(largest ?? 0n, key.isAutoincrement ? sequence : null) + 1n;
}

/** Returns the table's value in sqlite_sequence, or 0 if it has none. */
function sequenceOf(handle: SqlHandle, { table, isAutoincrement }: TableKey): bigint {
  if (!isAutoincrement) return 0n;
  return (
    integerOf(handle, 'SELECT CAST(seq AS INTEGER) FROM main.sqlite_sequence WHERE name = ?', [table]) ?? 0n
  );
}

function integerOf(handle: SqlHandle, sql: string, args: readonly SqlValue[]): bigint | null {
  const value = handle.queryCached(sql, args);
  return typeof value === 'bigint' ? value : null;
}

function cached<Value>(map: Map<string, Value>, key: string, create: () => Value): Value {
  const known = map.get(key);
  if (known !== undefined) return known;
  const value = create();
  if (map.size >= MAX_ENTRIES) map.clear();
  map.set(key, value);
  return value;
}

function highest(value: bigint, other: bigint | null): bigint {
  return other !== null && other > value ? other : value;
}
