/**
 * Encodes rows as Debezium's change events, in the form of Kafka Connect's JSON converter. Consumers of this
 * format need one type per column, so each value must fit its column's declared type.
 *
 * Invariants
 * 1. A row carries the cursor from before its commit, except for the commit's last row. A consumer that
 *    resumes from the last cursor it has seen therefore misses nothing. A tombstone has no cursor, so the
 *    delete before it never counts as the last row.
 * 2. No line carries the cursor after a commit that could not be represented in full.
 */
import { realJson } from '../../diff/json.ts';
import { SqlFailure, type SqlValue } from '../../../engine/api.ts';
import { hasEscapedBytes } from '../../../engine/exact-text.ts';
import { affinityOf } from '../../../engine/worker/sqlite/table-layout.ts';
import { encodeVector } from '../../vectors/formats.ts';
import { columnShape } from '../../vectors/index-schema.ts';
import { parseVector } from '../../vectors/text.ts';
import { type ChangeCursor, formatCursor } from './cursor.ts';
import {
  type ChangeEncoder,
  type ChangeFormat,
  type CommitStart,
  type DecodedChange,
  type DecodedRow,
  type DecodedRowChange,
  needsRowid,
  type StreamedTable,
} from './encoder.ts';
import { commitEvent, keyJson, quotedNames } from './tidemark.ts';

type Options = Extract<ChangeFormat, { kind: 'debezium' }>;
/**
 * Kafka Connect's types, `vector`, which is sent as bytes, and `any` for a column whose declaration does not
 * determine its values' type.
 */
type FieldType = 'int64' | 'double' | 'boolean' | 'string' | 'bytes' | 'vector' | 'any';

/** What the rows of one version of a table have in common. */
interface TableForm {
  readonly types: readonly FieldType[];
  /** The JSON name of the rowid's field. */
  readonly rowidName: string;
  readonly valueSchema: string;
  /** The schemas of the key without and with the rowid. */
  readonly keySchemas: readonly [string, string];
}

const SOURCE_FIELDS = {
  connector: 'string',
  name: 'string',
  ts_ms: 'int64',
  ts_us: 'int64',
  snapshot: 'string',
  db: 'string',
  table: 'string',
  lsn: 'int64',
  cursor: 'string',
} as const;
const TRANSACTION_FIELDS = { id: 'string', total_order: 'int64', data_collection_order: 'int64' } as const;

export class DebeziumEncoder implements ChangeEncoder {
  problem: string | null = null;
  readonly #options: Options;
  readonly #volumeName: string;
  readonly #forms = new WeakMap<StreamedTable, TableForm>();
  #previousCursor: string;
  #commit: CommitStart = { cause: 'write', lsn: 0, micros: 0 };
  #rows = 0;
  #firstProblem: string | null = null;
  #problems = 0;
  readonly #rowsByTable = new Map<string, number>();
  /** The newest row. It is held back until it is known whether it is the last of its commit. */
  #held: ((cursor: string, isSnapshotEnd: boolean) => string) | null = null;

  constructor(options: Options, volumeName: string, start: ChangeCursor) {
    this.#options = options;
    this.#volumeName = volumeName;
    this.#previousCursor = formatCursor(start);
  }

  begin(commit: CommitStart): void {
    this.#commit = commit;
    this.#rows = 0;
    this.#rowsByTable.clear();
  }

  change(change: DecodedChange): string {
    if (change.kind === 'schema' && change.change === 'dropped' && change.columns !== undefined)
      this.#omit(`table '${change.name}' was dropped`);
    const line = change.kind === 'row' ? this.#lineOf(change) : null;
    if (line === null) return '';
    const released = this.#held?.(this.#previousCursor, false) ?? '';
    this.#held = line;
    return released;
  }

  end(cursor: ChangeCursor): string {
    const held = this.#held;
    this.#held = null;
    if (this.problem !== null) return held?.(this.#previousCursor, false) ?? '';
    this.#previousCursor = formatCursor(cursor);
    if (held === null) return '';
    const last = held(this.#previousCursor, cursor.snapshot === null);
    if (!this.#options.withCursors) return last;
    return `${last}${JSON.stringify(commitEvent(cursor, this.#commit.cause))}\n`;
  }

  #omit(problem: string): void {
    this.#firstProblem ??= problem;
    this.#problems += 1;
    this.problem =
      this.#problems === 1 ? problem : `${this.#firstProblem} (the first of ${this.#problems} such changes)`;
  }

  #lineOf({ before, after }: DecodedRowChange): ((cursor: string, isSnapshotEnd: boolean) => string) | null {
    const row = (after ?? before) as DecodedRow;
    const fields = this.#fieldsOf(row);
    // Outside the key, an old value that does not fit becomes null. Otherwise the row could not be corrected.
    const misfit = fields.findIndex(
      (field, index) => field === null && (after !== null || row.table.key.includes(index)),
    );
    if (misfit >= 0) {
      const { name, declaredType } = row.table.columns[misfit] ?? {};
      this.#omit(
        `column '${name}' of row ${keyJson(row).slice(0, 200)} in table '${row.table.name}' has a value that does not fit its declared type '${declaredType}'`,
      );
      return null;
    }
    const { cause, lsn, micros } = this.#commit;
    const isSnapshot = cause === 'snapshot';
    const op = isSnapshot ? 'r' : before === null ? 'c' : after === null ? 'd' : 'u';
    const beforeJson =
      before === null ? 'null' : this.#struct(before, before === row ? fields : this.#fieldsOf(before));
    const afterJson = after === null ? 'null' : this.#struct(after, fields);
    const order = (this.#rowsByTable.get(row.table.name) ?? 0) + 1;
    this.#rowsByTable.set(row.table.name, order);
    this.#rows += 1;
    const transaction = isSnapshot
      ? null
      : { id: `${lsn}`, total_order: this.#rows, data_collection_order: order };
    const key = this.#options.isKeyed ? `${this.#key(row, fields)}\t` : '';
    const tombstone = op === 'd' && this.#options.withTombstones === true ? `${key}\n` : '';
    const previousCursor = this.#previousCursor;
    return (cursor, isSnapshotEnd) => {
      const source: Record<keyof typeof SOURCE_FIELDS, string | number> = {
        connector: 'tidemark',
        name: this.#volumeName,
        ts_ms: Math.floor(micros / 1_000),
        ts_us: micros,
        snapshot: isSnapshot && isSnapshotEnd ? 'last' : `${isSnapshot}`,
        db: this.#volumeName,
        table: row.table.name,
        lsn,
        cursor: tombstone === '' ? cursor : previousCursor,
      };
      const rest = JSON.stringify({ source, op, ts_ms: Date.now(), transaction }).slice(1);
      return `${key}${this.#wrap(this.#formOf(row.table).valueSchema, `{"before":${beforeJson},"after":${afterJson},${rest}`)}\n${tombstone}`;
    };
  }

  /** Returns the JSON of each value, or null where it does not fit. */
  #fieldsOf({ table, values }: DecodedRow): readonly (string | null)[] {
    const { types } = this.#formOf(table);
    return values.map((value, index) => fieldJson(value, types[index] ?? 'any', this.#options.withSchema));
  }

  #struct(
    row: DecodedRow,
    fields: readonly (string | null)[],
    indexes: Iterable<number> = fields.keys(),
  ): string {
    const { columns } = quotedNames(row.table);
    const members = Array.from(indexes, (index) => `${columns[index]}:${fields[index] ?? 'null'}`);
    if (needsRowid(row)) members.push(`${this.#formOf(row.table).rowidName}:${row.rowid}`);
    return `{${members.join()}}`;
  }

  #key(row: DecodedRow, fields: readonly (string | null)[]): string {
    const schema = this.#formOf(row.table).keySchemas[needsRowid(row) ? 1 : 0];
    return this.#wrap(schema, this.#struct(row, fields, row.table.key));
  }

  #wrap(schema: string, payload: string): string {
    return this.#options.withSchema ? `{"schema":${schema},"payload":${payload}}` : payload;
  }

  #formOf(table: StreamedTable): TableForm {
    return this.#forms.getOrInsertComputed(table, () => formOf(this.#volumeName, table));
  }
}

function formOf(volumeName: string, { name, columns, key }: StreamedTable): TableForm {
  const types = columns.map(({ declaredType }) => fieldTypeOf(declaredType));
  const fields = columns.map((column, index) => field(column.name, types[index] ?? 'any'));
  let rowidName = '_rowid_';
  while (columns.some((column) => column.name === rowidName)) rowidName += '_';
  const rowid = field(rowidName, 'int64');
  // The names must be valid in Avro, to which a connector may convert them.
  const prefix = [volumeName, name].map((part) => part.replace(/\W/g, '_').replace(/^\d/, '_$&')).join('.');
  const row = struct(`${prefix}.Value`, key.length === 0 ? [...fields, rowid] : fields);
  const simple = (types: Readonly<Record<string, FieldType>>) =>
    Object.entries(types).map(([fieldName, type]) => field(fieldName, type));
  const envelope = struct(`${prefix}.Envelope`, [
    { ...row, optional: true, field: 'before' },
    { ...row, optional: true, field: 'after' },
    { ...struct('tidemark.Source', simple(SOURCE_FIELDS)), field: 'source' },
    { ...field('op', 'string'), optional: false },
    field('ts_ms', 'int64'),
    { ...struct('event.block', simple(TRANSACTION_FIELDS)), optional: true, field: 'transaction' },
  ]);
  const keyFields = key.map((index) => fields[index] as object);
  const keySchema = (members: readonly object[]): string => JSON.stringify(struct(`${prefix}.Key`, members));
  return {
    types,
    rowidName: JSON.stringify(rowidName),
    valueSchema: JSON.stringify(envelope),
    keySchemas: [keySchema(keyFields), keySchema([...keyFields, rowid])],
  };
}

function field(name: string, type: FieldType): object {
  return {
    type: type === 'any' ? 'string' : type === 'vector' ? 'bytes' : type,
    optional: true,
    field: name,
  };
}

function struct(name: string, fields: readonly object[]): object {
  return { type: 'struct', fields, optional: false, name };
}

function fieldTypeOf(declaredType: string): FieldType {
  // By SQLite's rules, a vector type such as FLOAT32(3) would be a real number.
  if (columnShape(declaredType) !== null) return 'vector';
  if (/INT/i.test(declaredType)) return 'int64';
  const affinity = affinityOf(declaredType, false);
  if (affinity === 'text') return 'string';
  if (/BLOB/i.test(declaredType)) return 'bytes';
  if (affinity === 'real' || /^(?:NUM|DEC)/i.test(declaredType)) return 'double';
  return /^BOOL/i.test(declaredType) ? 'boolean' : 'any';
}

/** Returns null if the value does not fit. In a schema, `any` is a string, so numbers are then quoted. */
function fieldJson(value: SqlValue, type: FieldType, withSchema: boolean): string | null {
  if (value === null) return 'null';
  if (type === 'vector')
    return typeof value === 'string' ? textVectorJson(value) : fieldJson(value, 'bytes', withSchema);
  if (typeof value === 'string')
    return (type === 'string' || type === 'any') && !hasEscapedBytes(value) ? JSON.stringify(value) : null;
  if (value instanceof Uint8Array) return type === 'bytes' || type === 'any' ? `"${value.toBase64()}"` : null;
  if (typeof value === 'number' && !Number.isFinite(value)) return null;
  switch (type) {
    case 'any': {
      const text = typeof value === 'number' ? realJson(value) : `${value}`;
      return withSchema ? `"${text}"` : text;
    }
    case 'int64':
      return typeof value === 'bigint' ? `${value}` : null;
    case 'double':
      return typeof value === 'number' || BigInt(Number(value)) === value ? `${value}` : null;
    case 'boolean':
      return value === 0n || value === 1n ? `${value === 1n}` : null;
    default:
      return null;
  }
}

/** SQL takes a text such as '[1, 2]' for a float32 vector. Returns null if the text is not a vector. */
function textVectorJson(text: string): string | null {
  try {
    return fieldJson(encodeVector('float32', parseVector(text, 'float32').values), 'bytes', false);
  } catch (error) {
    if (error instanceof SqlFailure) return null;
    throw error;
  }
}
