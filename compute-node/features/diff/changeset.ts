/**
 * Encodes row changes, table by table, as a changeset of SQLite's session extension, which any
 * sqlite3changeset_apply accepts. ext/session/sqlite3session.h and .c define the format. The module is pure.
 *
 *     per table:   'T'  column count (varint)  each column's position in the primary key or 0 (one byte each)
 *                  name  zero byte
 *     per change:  operation (byte)  0 (byte: not indirect)  records
 *     record:      per column: 0 undefined · 1 integer (8 bytes) · 2 real (8 bytes) ·
 *                  3 text, 4 blob (varint length, bytes) · 5 NULL
 *
 * An INSERT has the new record and a DELETE has the old one. An UPDATE has an old record with the key and the
 * changed columns, and a new record with the changed columns. A table without a primary key is keyed by its
 * rowid, as a first column `_rowid_`, as in a session with SQLITE_SESSION_OBJCONFIG_ROWID.
 */
import { mayGather, scaledToMemory } from '../../../src/adapters/process-memory.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import { MIB } from '../../../src/base/limits.ts';
import type { SqlValue } from '../../engine/api.ts';
import { encodeExactText } from '../../engine/exact-text.ts';
import type { DiffEvent } from './diff.ts';
import type { ComparedTable, RowChange } from './rows.ts';
import { isSameValue } from './rows.ts';
import type { Row } from './side.ts';

const OPERATION = { delete: 9, insert: 18, update: 23 } as const;
const TYPE = { undefined: 0, integer: 1, real: 2, text: 3, blob: 4, null: 5 } as const;
const TABLE = 0x54;
const ROWID = '_rowid_';

/** The most that a writer holds in memory. */
const MAX_CHANGESET_BYTES = 64 * MIB;
const CHUNK_BYTES = MIB / 4;

/** Returns the table's columns in the order in which a changeset lists them. */
export function changesetColumns({ columns, keyColumns }: ComparedTable): readonly string[] {
  return keyColumns.length === 0 ? [ROWID, ...columns] : columns;
}

/** Rejects with UNSUPPORTED if the changeset would not turn one side of the diff into the other. */
export async function changesetOf(
  events: AsyncIterable<DiffEvent>,
): Promise<{ readonly bytes: Uint8Array; readonly rows: number }> {
  const writer = new ChangesetWriter();
  let rows = 0;
  for await (const event of events) {
    if (event.kind === 'schema') {
      const { kind, object } = event.change;
      throw cannotCarry(`${object.type} '${object.name}' was ${kind}`);
    }
    // Inserts raise an AUTOINCREMENT counter by themselves.
    if (event.kind === 'number' && event.change.table === null)
      throw cannotCarry(`${event.change.name} differs`);
    if (event.kind !== 'row') continue;
    rows += 1;
    writer.add(event.table, event.change);
  }
  return { bytes: writer.bytes(), rows };
}

function cannotCarry(change: string): TidemarkError {
  return new TidemarkError('UNSUPPORTED', `${change}, and a changeset holds only rows`, {
    nextStep:
      'Compare two sides with the same schema, or choose a table whose schema is unchanged with --table.',
  });
}

interface UpdateChecks {
  /** The columns that an update also checks and sets, if it leaves them unchanged. */
  readonly guarded?: readonly string[];
  /** Marks the update as indirect, so that a merge accepts a row that already has its result. */
  readonly mayBeThere?: boolean;
}

export class ChangesetWriter {
  /** The full chunks. A separate buffer for each value would cost many times the value's size. */
  readonly #chunks: Uint8Array[] = [];
  #chunk = new Uint8Array(CHUNK_BYTES);
  #chunkBytes = 0;
  #bytes = 0;
  #table: ComparedTable | null = null;

  get sizeBytes(): number {
    return this.#bytes;
  }

  /**
   * The changes of one table must be added consecutively. Throws TOO_LARGE, or UNSUPPORTED for a row that the format
   * cannot identify.
   */
  add(
    table: ComparedTable,
    change: RowChange,
    { guarded = [], mayBeThere = false }: UpdateChecks = {},
  ): void {
    const because = cannotHold(table, change);
    if (because !== null) {
      throw new TidemarkError('UNSUPPORTED', `a row of table '${table.name}' changed ${because}`, {
        nextStep: 'Give such rows a key, or copy them manually; `tidemark diff` shows them.',
      });
    }
    if (this.#table !== table) this.#startTable(table);
    const before = withRowid(table, change, change.before);
    const after = withRowid(table, change, change.after);
    this.#put(Uint8Array.of(OPERATION[change.kind], Number(mayBeThere)));
    if (change.kind !== 'update') {
      for (const value of (change.kind === 'insert' ? after : before) ?? []) this.#value(value);
      return;
    }
    if (before === null || after === null) return;
    const isKey = changesetColumns(table).map((name) => keyPlaceOf(table, name) > 0);
    const isChanged = changesetColumns(table).map(
      (name, index) => guarded.includes(name) || !isSameValue(before[index] ?? null, after[index] ?? null),
    );
    for (const [index, value] of before.entries())
      this.#value(isKey[index] || isChanged[index] ? value : undefined);
    for (const [index, value] of after.entries())
      this.#value(isChanged[index] && !isKey[index] ? value : undefined);
  }

  bytes(): Uint8Array {
    return Buffer.concat([...this.#chunks, this.#chunk.subarray(0, this.#chunkBytes)]);
  }

  /** Returns the bytes so far, and forgets them. The changeset continues with the next call. */
  take(): Uint8Array {
    const bytes = this.bytes();
    this.#chunks.length = 0;
    this.#chunkBytes = 0;
    this.#bytes = 0;
    return bytes;
  }

  #startTable(table: ComparedTable): void {
    this.#table = table;
    const columns = changesetColumns(table);
    this.#put(Uint8Array.of(TABLE));
    this.#put(varintBytes(columns.length));
    this.#put(Uint8Array.from(columns, (name) => keyPlaceOf(table, name)));
    this.#put(Buffer.from(`${table.name}\0`, 'utf8'));
  }

  #value(value: SqlValue | undefined): void {
    for (const bytes of valueParts(value)) this.#put(bytes);
  }

  #nextChunk(): void {
    this.#chunks.push(this.#chunk);
    this.#chunk = new Uint8Array(CHUNK_BYTES);
    this.#chunkBytes = 0;
  }

  #put(bytes: Uint8Array): void {
    this.#bytes += bytes.length;
    if (mayGather(this.#bytes, MAX_CHANGESET_BYTES)) {
      for (let at = 0; at < bytes.length;) {
        if (this.#chunkBytes === CHUNK_BYTES) this.#nextChunk();
        const piece = bytes.subarray(at, at + CHUNK_BYTES - this.#chunkBytes);
        this.#chunk.set(piece, this.#chunkBytes);
        this.#chunkBytes += piece.length;
        at += piece.length;
      }
      return;
    }
    throw new TidemarkError(
      'TOO_LARGE',
      `the changeset exceeds ${scaledToMemory(MAX_CHANGESET_BYTES) / MIB} MiB`,
      {
        nextStep: 'Compare one table at a time, or points in time that are closer together.',
      },
    );
  }
}

function cannotHold({ keyColumns, columns }: ComparedTable, { hasNullKey }: RowChange): string | null {
  if (hasNullKey) return 'whose primary key is NULL, so it cannot be identified';
  // SQLite would mistake the column for the rowid, and then skip the whole table.
  const hidesRowid = keyColumns.length === 0 && columns.some((name) => name.toLowerCase() === ROWID);
  return hidesRowid
    ? `in a table with no primary key and a column named ${ROWID}, so a changeset cannot identify it`
    : null;
}

function valueParts(value: SqlValue | undefined): readonly Uint8Array[] {
  if (value === undefined) return [Uint8Array.of(TYPE.undefined)];
  if (value === null) return [Uint8Array.of(TYPE.null)];
  if (typeof value === 'bigint' || typeof value === 'number') {
    const bytes = Buffer.alloc(9);
    bytes[0] = typeof value === 'bigint' ? TYPE.integer : TYPE.real;
    if (typeof value === 'bigint') bytes.writeBigInt64BE(value, 1);
    else bytes.writeDoubleBE(value, 1);
    return [bytes];
  }
  const isText = typeof value === 'string';
  const body = isText ? encodeExactText(value) : value;
  return [Uint8Array.of(isText ? TYPE.text : TYPE.blob), varintBytes(body.length), body];
}

function withRowid({ keyColumns }: ComparedTable, { key }: RowChange, row: Row | null): Row | null {
  return row === null || keyColumns.length > 0 ? row : [key[0] ?? null, ...row];
}

/** Returns the column's 1-based position in the key, or 0 if it is not a key column. */
function keyPlaceOf({ keyColumns }: ComparedTable, name: string): number {
  return keyColumns.length === 0 ? Number(name === ROWID) : keyColumns.indexOf(name) + 1;
}

/** Encodes a SQLite varint: seven bits per byte, most significant first. */
function varintBytes(value: number): Uint8Array {
  const bytes = [value & 0x7f];
  for (let rest = Math.floor(value / 128); rest > 0; rest = Math.floor(rest / 128))
    bytes.unshift((rest & 0x7f) | 0x80);
  return Uint8Array.from(bytes);
}
