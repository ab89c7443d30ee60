/** Encodes changes in Tidemark's own format (events.ts). Rows are the hot path, so their JSON is built as text. */
import { realJson, untypedToJson, valueToJson } from '../../diff/json.ts';
import type { SqlValue } from '../../../engine/api.ts';
import { type ChangeCursor, formatCursor } from './cursor.ts';
import {
  type ChangeEncoder,
  type CommitStart,
  type DecodedChange,
  type DecodedRow,
  needsRowid,
  type StreamedColumn,
  type StreamedTable,
} from './encoder.ts';
import type { ChangeValue, CommitEvent, HeartbeatEvent } from './events.ts';

export class TidemarkEncoder implements ChangeEncoder {
  readonly problem = null;
  #cause: CommitEvent['cause'] = 'write';
  #hasChanges = false;

  begin({ cause }: CommitStart): void {
    this.#cause = cause;
    this.#hasChanges = false;
  }

  change(change: DecodedChange): string {
    this.#hasChanges = true;
    if (change.kind !== 'row') return `${JSON.stringify(change)}\n`;
    const { before, after } = change;
    const row = (after ?? before) as DecodedRow;
    const added = this.#cause === 'snapshot' ? 'read' : 'insert';
    const kind = before === null ? added : after === null ? 'delete' : 'update';
    const table = quotedNames(row.table).table;
    return `{"kind":"${kind}","table":${table},"key":${keyJson(row)},"before":${rowJson(before)},"after":${rowJson(after)}}\n`;
  }

  end(cursor: ChangeCursor): string {
    if (!this.#hasChanges && this.#cause === 'write') return '';
    return `${JSON.stringify(commitEvent(cursor, this.#cause))}\n`;
  }
}

export function commitEvent(cursor: ChangeCursor, cause: CommitEvent['cause']): CommitEvent {
  return {
    kind: 'commit',
    cursor: formatCursor(cursor),
    lsn: cursor.lsn,
    cause,
    committedAtMicros: cursor.micros,
  };
}

export function heartbeatEvent(cursor: ChangeCursor): HeartbeatEvent {
  return { kind: 'heartbeat', cursor: formatCursor(cursor), lsn: cursor.lsn };
}

export function changeValue(value: SqlValue): ChangeValue {
  return columnValue(value, undefined);
}

export function columnValue(value: SqlValue, column: StreamedColumn | undefined): ChangeValue {
  const json = column?.isUntyped === true ? untypedToJson(value) : valueToJson(value);
  return typeof json === 'object' && json !== null && 'isText' in json ? { text: json.blob } : json;
}

interface QuotedNames {
  readonly table: string;
  readonly columns: readonly string[];
}

const QUOTED = new WeakMap<StreamedTable, QuotedNames>();

/** Returns the table's names as JSON strings. */
export function quotedNames(table: StreamedTable): QuotedNames {
  return QUOTED.getOrInsertComputed(table, () => ({
    table: JSON.stringify(table.name),
    columns: table.columns.map(({ name }) => JSON.stringify(name)),
  }));
}

export function keyJson(row: DecodedRow): string {
  const { columns } = quotedNames(row.table);
  const fields = row.table.key.map(
    (index) => `${columns[index]}:${valueJson(row.values[index] ?? null, row.table.columns[index])}`,
  );
  if (needsRowid(row)) fields.push(`"_rowid_":${valueJson(row.rowid)}`);
  return `{${fields.join()}}`;
}

function rowJson(row: DecodedRow | null): string {
  if (row === null) return 'null';
  const { columns } = quotedNames(row.table);
  return `{${row.values.map((value, index) => `${columns[index]}:${valueJson(value, row.table.columns[index])}`).join()}}`;
}

/** A whole real is written as 5.0, which parsers outside JavaScript read as a real. */
function valueJson(value: SqlValue, column?: StreamedColumn): string {
  const json = columnValue(value, column);
  return typeof value === 'number' && typeof json === 'number' ? realJson(value) : JSON.stringify(json);
}
