/**
 * Applies a changeset of SQLite's session extension in an open transaction and reports the conflicts. The
 * conflict policy is fixed in advance, because SQLite's callback must return synchronously.
 *
 * Deleting a missing row and inserting an identical row are no conflicts. Updating a row that already has the new
 * values is one, unless the changeset marks that update as indirect.
 */
import { TidemarkError } from '../../../src/base/errors.ts';
import type { ChangesetConflict, ChangesetOutcome, ConflictPolicy, SqlValue } from '../../engine/api.ts';
import { decodeExactText } from '../../engine/exact-text.ts';
import { CODE_IO } from '../../engine/worker/sqlite/sql-errors.ts';
import type { Pointer, SqliteLibrary } from '../../engine/worker/sqlite/sqlite-library.ts';
import type { PlainFile } from '../../engine/worker/vfs/plain-file.ts';

const CONFLICT = { data: 1, notFound: 2, conflict: 3, constraint: 4, foreignKey: 5 } as const;
const RESPONSE = { omit: 0, replace: 1 } as const;
const OPERATION = { delete: 9, insert: 18, update: 23 } as const;
/**
 * Disables foreign key actions. The changeset already contains their effects, and any further effect is a
 * conflict.
 */
const NO_FOREIGN_KEY_ACTIONS = 8;
const VALUE_TYPE = { integer: 1, real: 2, text: 3, blob: 4 } as const;
const DBCONFIG_ENABLE_TRIGGER = 1003;
const DBCONFIG_DEFENSIVE = 1010;
/** At most this many conflicts are reported in detail. The rest are only counted. */
const MAX_REPORTED = 1_000;

interface AppliedChangeset extends ChangesetOutcome {
  readonly code: number;
}

interface Applying {
  readonly policy: ConflictPolicy;
  readonly conflicts: ChangesetConflict[];
  readonly equal: ChangesetConflict[];
  count: number;
  equalCount: number;
}

/** The changeset that SQLite is reading. */
interface Input {
  readonly file: PlainFile;
  offset: number;
  error: Error | null;
}

export class ChangesetApplier {
  readonly #lib: SqliteLibrary;
  #callback: Pointer | null = null;
  #inputCallback: Pointer | null = null;
  #applying: Applying | null = null;
  #input: Input | null = null;

  constructor(lib: SqliteLibrary) {
    this.#lib = lib;
  }

  /** Applies the changeset without firing triggers, because it already contains their effects. */
  apply(db: Pointer, changeset: PlainFile, policy: ConflictPolicy): AppliedChangeset {
    const lib = this.#lib;
    const { capi } = lib.sqlite3;
    this.#callback ??= lib.callback('i(pip)', (_context: Pointer, kind: number, change: Pointer) =>
      this.#onConflict(kind, change),
    );
    const applying: Applying = { policy, conflicts: [], equal: [], count: 0, equalCount: 0 };
    this.#applying = applying;
    capi.sqlite3_db_config(db, DBCONFIG_ENABLE_TRIGGER as never, 0, 0);
    // The shadow tables of virtual tables are writable only with defensive mode off.
    capi.sqlite3_db_config(db, DBCONFIG_DEFENSIVE as never, 0, 0);
    try {
      const code = this.#stream(db, changeset, this.#callback);
      const conflicts = [...applying.conflicts, ...applying.equal].slice(0, MAX_REPORTED);
      return { code, conflicts, conflictCount: applying.count, equalCount: applying.equalCount };
    } finally {
      capi.sqlite3_db_config(db, DBCONFIG_DEFENSIVE as never, 1, 0);
      capi.sqlite3_db_config(db, DBCONFIG_ENABLE_TRIGGER as never, 1, 0);
      this.#applying = null;
    }
  }

  #stream(db: Pointer, file: PlainFile, onConflict: Pointer): number {
    const lib = this.#lib;
    this.#inputCallback ??= lib.callback('i(ppp)', (_context: Pointer, into: Pointer, length: Pointer) =>
      this.#onInput(into, length),
    );
    const input: Input = { file, offset: 0, error: null };
    this.#input = input;
    const code = lib.c.sqlite3changeset_apply_v2_strm(
      db,
      this.#inputCallback,
      0,
      0,
      onConflict,
      0,
      0,
      0,
      NO_FOREIGN_KEY_ACTIONS,
    );
    this.#input = null;
    if (input.error !== null) throw input.error;
    return code;
  }

  /** Supplies up to `*length` bytes. A failure makes SQLite undo what it has applied. */
  #onInput(into: Pointer, length: Pointer): number {
    const lib = this.#lib;
    const input = this.#input as Input;
    const count = Math.min(lib.pointer(length), input.file.sizeBytes - input.offset);
    try {
      input.file.read(lib.bytes(into, count), input.offset);
    } catch (error) {
      input.error = error as Error;
      return CODE_IO;
    }
    input.offset += count;
    lib.view.setInt32(length, count, true);
    return 0;
  }

  #onConflict(kind: number, change: Pointer): number {
    const applying = this.#applying;
    if (applying === null)
      throw new TidemarkError('INTERNAL', 'a conflict was reported while no changeset was being applied');
    if (kind === CONFLICT.foreignKey) {
      this.#report(applying, {
        kind: 'foreign-key',
        table: null,
        operation: null,
        key: [],
        ours: null,
        theirs: null,
      });
      return RESPONSE.omit;
    }
    const { operation, table, columns, isKey, isIndirect } = this.#read(change);
    if (kind === CONFLICT.notFound && operation === OPERATION.delete) return RESPONSE.omit;
    const ofEach = (read: (index: number) => SqlValue | undefined): (SqlValue | undefined)[] =>
      Array.from({ length: columns }, (_, index) => read(index));
    const { c } = this.#lib;
    const hasRow = kind === CONFLICT.data || kind === CONFLICT.conflict;
    const before =
      operation === OPERATION.insert
        ? []
        : ofEach((index) => this.#value(c.sqlite3changeset_old, change, index));
    const after =
      operation === OPERATION.delete
        ? []
        : ofEach((index) => this.#value(c.sqlite3changeset_new, change, index));
    const ours = hasRow ? ofEach((index) => this.#value(c.sqlite3changeset_conflict, change, index)) : null;
    const isEqual =
      ours !== null &&
      operation !== OPERATION.delete &&
      after.every((value, index) => value === undefined || isSame(value, ours[index]));
    if (isEqual && (operation === OPERATION.insert || isIndirect)) return RESPONSE.omit;
    const row = operation === OPERATION.insert ? after : before;
    this.#report(applying, {
      kind: NAME_OF[kind as keyof typeof NAME_OF] ?? 'constraint',
      table,
      operation: NAME_OF_OPERATION[operation as keyof typeof NAME_OF_OPERATION] ?? 'update',
      key: row.filter((_, index) => isKey[index]).map((value) => value ?? null),
      ours: ours?.map((value) => value ?? null) ?? null,
      theirs:
        operation === OPERATION.delete ? null : after.map((value, index) => value ?? ours?.[index] ?? null),
      ...(isEqual && { isEqual }),
    });
    return hasRow && !isEqual && applying.policy === 'theirs' ? RESPONSE.replace : RESPONSE.omit;
  }

  #report(applying: Applying, conflict: ChangesetConflict): void {
    applying.count += 1;
    if (conflict.isEqual) applying.equalCount += 1;
    const list = conflict.isEqual ? applying.equal : applying.conflicts;
    if (list.length < MAX_REPORTED) list.push(conflict);
  }

  #read(change: Pointer): {
    readonly operation: number;
    readonly table: string;
    readonly columns: number;
    readonly isKey: readonly boolean[];
    readonly isIndirect: boolean;
  } {
    const lib = this.#lib;
    const { out } = lib;
    lib.c.sqlite3changeset_op(change, out, out + 4, out + 8, out + 12);
    const table = lib.string(lib.pointer(out)) ?? '';
    const columns = lib.pointer(out + 4);
    const operation = lib.pointer(out + 8);
    const isIndirect = lib.pointer(out + 12) !== 0;
    lib.c.sqlite3changeset_pk(change, out, 0);
    const keyAt = lib.pointer(out);
    const isKey = Array.from({ length: columns }, (_, index) => lib.heap[keyAt + index] !== 0);
    return { operation, table, columns, isKey, isIndirect };
  }

  /** Returns a column's value, or undefined if the change does not include the column. */
  #value(
    read: (change: Pointer, index: number, out: Pointer) => number,
    change: Pointer,
    index: number,
  ): SqlValue | undefined {
    const lib = this.#lib;
    const { out } = lib;
    if (read(change, index, out) !== 0) return undefined;
    const value = lib.pointer(out);
    return value === 0 ? undefined : this.#sqlValue(value);
  }

  #sqlValue(value: Pointer): SqlValue {
    const lib = this.#lib;
    const { c } = lib;
    switch (c.sqlite3_value_type(value)) {
      case VALUE_TYPE.integer:
        return c.sqlite3_value_int64(value);
      case VALUE_TYPE.real:
        return c.sqlite3_value_double(value);
      case VALUE_TYPE.text: {
        const at = c.sqlite3_value_text(value);
        return decodeExactText(lib.bytes(at, c.sqlite3_value_bytes(value)));
      }
      case VALUE_TYPE.blob: {
        const at = c.sqlite3_value_blob(value);
        return new Uint8Array(lib.bytes(at, c.sqlite3_value_bytes(value)));
      }
      default:
        return null;
    }
  }
}

const NAME_OF = {
  [CONFLICT.data]: 'changed',
  [CONFLICT.notFound]: 'gone',
  [CONFLICT.conflict]: 'exists',
  [CONFLICT.constraint]: 'constraint',
} as const;

const NAME_OF_OPERATION = {
  [OPERATION.insert]: 'insert',
  [OPERATION.update]: 'update',
  [OPERATION.delete]: 'delete',
} as const;

function isSame(a: SqlValue, b: SqlValue | undefined): boolean {
  if (a instanceof Uint8Array && b instanceof Uint8Array) return Buffer.compare(a, b) === 0;
  return Object.is(a, b);
}
