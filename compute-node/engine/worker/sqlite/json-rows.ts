/**
 * Writes result rows and columns as Hrana's JSON, straight from SQLite's memory, so that no value becomes a JavaScript
 * object. The result equals that of engine/json-values.ts.
 *
 * 1. A thread has one buffer, which holds the rows of one writer. They are copied out before another writer uses it.
 * 2. A row is written whole or not at all. One that is large or not UTF-8 is refused, and must be read as values.
 */
import { KIB } from '../../../../src/base/limits.ts';
import type { JsonForm, JsonPart, JsonRows } from '../../api.ts';
import { encodeBase64 } from '../../json-values.ts';
import { ESCAPE_BYTES, INTEGER_LIMIT, JsonBytes, Literal } from './json-bytes.ts';
import { SMALL_ROW_BYTES, VALUE_BYTES } from './row-size.ts';
import { noMemory } from './sql-errors.ts';
import type { Pointer, SqliteLibrary } from './sqlite-library.ts';

const TYPE_INTEGER = 1;
const TYPE_FLOAT = 2;
const TYPE_TEXT = 3;
const TYPE_BLOB = 4;

/** The buffer is emptied at this size, below which the C library reuses memory instead of mapping more. */
const PART_BYTES = 96 * KIB;
/** A smaller part is a string, which costs both threads less than a buffer of its own. */
const MAX_STRING_BYTES = 32 * KIB;

const INTEGER = new Literal('{"type":"integer","value":"');
const FLOAT = new Literal('{"type":"float","value":');
const TEXT = new Literal('{"type":"text","value":"');
const BLOB = new Literal('{"type":"blob","base64":"');
const NULL = new Literal('{"type":"null"},');
const STRING_END = new Literal('"},');
const NUMBER_END = new Literal('},');
const NAME = new Literal('{"name":"');
const DECLARED_TYPE = new Literal('","decltype":"');
const NO_DECLARED_TYPE = new Literal('","decltype":null},');

/** The texts before the first row's values, before those of a later row, and after each row's. */
type Frame = Readonly<Record<'first' | 'next' | 'end', Literal>>;

const FRAMES: Readonly<Record<JsonForm, Frame>> = {
  list: { first: new Literal('['), next: new Literal(',['), end: new Literal(']') },
  lines: {
    first: new Literal('{"type":"row","row":['),
    next: new Literal('\n{"type":"row","row":['),
    end: new Literal(']}'),
  },
};

/** It always has room for one more row: what surrounds a value takes less than VALUE_BYTES escapes would. */
const buffer = new JsonBytes(PART_BYTES + ESCAPE_BYTES * SMALL_ROW_BYTES);
let owner: JsonRowWriter | null = null;

/** Collects the rows of one event. */
export class JsonRowWriter {
  readonly #frame: Frame;
  readonly #parts: JsonPart[] = [];
  /** The end of this writer's rows in the buffer. */
  #end = 0;
  #count = 0;
  #length = 0;

  constructor(form: JsonForm) {
    this.#frame = FRAMES[form];
  }

  /** Appends the statement's current row. Returns the size that its values would count as, or 0 if it is refused. */
  add(lib: SqliteLibrary, statement: Pointer): number {
    if (owner !== this || this.#end >= PART_BYTES) {
      if (owner !== null) owner.#copyOut();
      owner = this;
    }
    const { c } = lib;
    const out = buffer;
    const columns = c.sqlite3_column_count(statement);
    let size = columns * VALUE_BYTES;
    if (size === 0 || size > SMALL_ROW_BYTES) return 0;
    out.surplus = 0;
    let at = out.literal(this.#end, this.#count === 0 ? this.#frame.first : this.#frame.next);
    for (let i = 0; i < columns; i += 1) {
      const type = c.sqlite3_column_type(statement, i);
      if (type === TYPE_TEXT) {
        const data = c.sqlite3_column_text(statement, i);
        if (data === 0) throw noMemory(lib);
        const length = c.sqlite3_column_bytes(statement, i);
        size += length;
        if (size > SMALL_ROW_BYTES) return 0;
        at = out.text(out.literal(at, TEXT), lib.view, data, length);
        if (at < 0) return 0;
      } else if (type === TYPE_INTEGER) {
        const rounded = c.sqlite3_column_double(statement, i);
        at = out.literal(at, INTEGER);
        if (Math.abs(rounded) < INTEGER_LIMIT) at = out.integer(at, rounded);
        else at = out.ascii(at, `${c.sqlite3_column_int64(statement, i)}`);
      } else if (type === TYPE_FLOAT) {
        at = out.float(out.literal(at, FLOAT), c.sqlite3_column_double(statement, i));
      } else if (type === TYPE_BLOB) {
        const length = c.sqlite3_column_bytes(statement, i);
        size += length;
        if (size > SMALL_ROW_BYTES) return 0;
        const data = length === 0 ? 0 : c.sqlite3_column_blob(statement, i);
        if (data === 0 && length > 0) throw noMemory(lib);
        at = out.literal(at, BLOB);
        at += out.bytes.write(encodeBase64(lib.bytes(data, length)), at, 'latin1');
      }
      at = out.literal(at, type > TYPE_BLOB ? NULL : type === TYPE_FLOAT ? NUMBER_END : STRING_END);
    }
    // The row's end replaces the last comma.
    at = out.literal(at - 1, this.#frame.end);
    this.#length += at - this.#end - out.surplus;
    this.#count += 1;
    this.#end = at;
    return size - out.surplus;
  }

  /** Returns the rows, or null if there are none. */
  finish(): JsonRows | null {
    if (owner === this) this.#copyOut();
    return this.#count === 0 ? null : { parts: this.#parts, count: this.#count, length: this.#length };
  }

  /** Returns the JSON of the statement's columns, or null if it is refused as a row would be. */
  static columns(lib: SqliteLibrary, statement: Pointer): string | null {
    if (owner !== null) owner.#copyOut();
    const { c } = lib;
    const count = c.sqlite3_column_count(statement);
    if (count === 0) return '[]';
    let at = buffer.ascii(0, '[');
    for (let i = 0; i < count; i += 1) {
      at = writeName(buffer.literal(at, NAME), lib, c.sqlite3_column_name(statement, i));
      const type = c.sqlite3_column_decltype(statement, i);
      if (at >= 0 && type !== 0) at = writeName(buffer.literal(at, DECLARED_TYPE), lib, type);
      if (at < 0) return null;
      at = buffer.literal(at, type === 0 ? NO_DECLARED_TYPE : STRING_END);
    }
    return buffer.bytes.toString('utf8', 0, buffer.ascii(at - 1, ']'));
  }

  #copyOut(): void {
    const end = this.#end;
    if (end > MAX_STRING_BYTES) this.#parts.push(new Uint8Array(buffer.bytes.subarray(0, end)));
    else if (end > 0) this.#parts.push(buffer.bytes.toString('latin1', 0, end));
    this.#end = 0;
    owner = null;
  }
}

/** Writes a NUL-terminated text. Returns -1 if it is missing, too long or not UTF-8. */
function writeName(at: number, { view }: SqliteLibrary, name: Pointer): number {
  if (name === 0) return -1;
  let length = 0;
  while (view.getUint8(name + length) !== 0) length += 1;
  return at + length > SMALL_ROW_BYTES ? -1 : buffer.text(at, view, name, length);
}
