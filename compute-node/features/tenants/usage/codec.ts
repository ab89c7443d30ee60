/** The stored forms of usage. Rows stay encoded until they are needed, since most readers want one tenant. */
import { nodeCrc32 } from '../../../../src/adapters/crc32.ts';
import { encodeEnvelope, type Format, openEnvelope } from '../../../../src/base/envelope.ts';
import { FieldReader } from '../../../../src/base/field-reader.ts';
import { packStrict, unpackStrict } from '../../../../src/base/strict-msgpack.ts';
import type { VolumeId } from '../../../../src/log/lsn.ts';
import type { TenantKey, UsageRow, UsageStep } from './steps.ts';

const INBOX: Format = { what: 'usage inbox', tag: 0x30, version: 1 };
const LEDGER: Format = { what: 'usage ledger', tag: 0x31, version: 1 };
const MAX_TEXT_CHARS = 80;
/** The most that MessagePack adds to a row's three fields. */
const ROW_OVERHEAD_BYTES = 10;

export interface PackedUsageRow extends TenantKey {
  readonly bytes: Uint8Array;
}

/** A writer's last flush. `position` counts the flushes of all writers into the inbox. */
export interface FlushMark {
  readonly writer: string;
  readonly sequence: number;
  readonly position: number;
}

export interface UsageInbox {
  /** The generation of `open`. That of `frozen` is one less. */
  readonly generation: number;
  /** The hour of the first flush into `open`. */
  readonly openedHour: number;
  readonly open: readonly PackedUsageRow[];
  /** The rows that are being folded into the ledgers. */
  readonly frozen: readonly PackedUsageRow[];
  /** The marks of the most recent writers, oldest first. */
  readonly marks: readonly FlushMark[];
}

export interface UsageLedger {
  /** The newest generation of the inbox that the rows include. */
  readonly generation: number;
  /** The hour by which the age of the steps was last judged. */
  readonly agedHour: number;
  readonly rows: readonly PackedUsageRow[];
}

export function encodeInbox({ generation, openedHour, open, frozen, marks }: UsageInbox): Uint8Array {
  const markFields = marks.map(({ writer, sequence, position }) => [writer, sequence, position]);
  const fields = [generation, openedHour, open.map(rowFields), frozen.map(rowFields), markFields];
  return encodeEnvelope(INBOX, fields, nodeCrc32);
}

export function decodeInbox(bytes: Uint8Array | null): UsageInbox {
  if (bytes === null) return { generation: 1, openedHour: 0, open: [], frozen: [], marks: [] };
  const fields = new FieldReader(INBOX.what, openEnvelope(INBOX, bytes, nodeCrc32));
  const inbox = {
    generation: fields.int('generation', 1),
    openedHour: fields.int('hour', 0),
    open: fields.list('open row', readRow),
    frozen: fields.list('frozen row', readRow),
    marks: fields.list('mark', readMark),
  };
  fields.end();
  return inbox;
}

export function encodeLedger({ generation, agedHour, rows }: UsageLedger): Uint8Array {
  return encodeEnvelope(LEDGER, [generation, agedHour, rows.map(rowFields)], nodeCrc32);
}

export function decodeLedger(bytes: Uint8Array | null): UsageLedger {
  if (bytes === null) return { generation: 0, agedHour: 0, rows: [] };
  const fields = new FieldReader(LEDGER.what, openEnvelope(LEDGER, bytes, nodeCrc32));
  const ledger = {
    generation: fields.int('generation', 1),
    agedHour: fields.int('hour', 0),
    rows: fields.list('row', readRow),
  };
  fields.end();
  return ledger;
}

export function packRow({ name, tenantId, lastUsedAtMs, purposeMark = 0, steps }: UsageRow): PackedUsageRow {
  const numbers = [lastUsedAtMs, purposeMark, steps.length];
  let endHour = 0;
  for (const { hour, hours, rowsRead, rowsWritten, statements, size } of steps) {
    numbers.push(hour - endHour, hours, rowsRead, rowsWritten, statements);
    if (size === null) numbers.push(0);
    else numbers.push(size.pages + 1, size.lsn);
    endHour = hour + hours;
  }
  return { name, tenantId, bytes: packStrict(numbers) };
}

export function unpackRow({ name, tenantId, bytes }: PackedUsageRow): UsageRow {
  const fields = new FieldReader('usage row', unpackStrict(bytes));
  const lastUsedAtMs = fields.int('last use', 0);
  const purposeMark = fields.int('purpose mark', 0) || undefined;
  const steps: UsageStep[] = [];
  let endHour = 0;
  for (let left = fields.int('steps', 0); left > 0; left -= 1) {
    const hour = endHour + fields.int('gap', 0);
    const hours = fields.int('hours', 1);
    const rowsRead = fields.int('rows read', 0);
    const rowsWritten = fields.int('rows written', 0);
    const statements = fields.int('statements', 0);
    const pages = fields.int('pages', 0) - 1;
    const size = pages < 0 ? null : { pages, lsn: fields.int('LSN', 0) };
    steps.push({ hour, hours, size, rowsRead, rowsWritten, statements });
    endHour = hour + hours;
  }
  fields.end();
  return { name, tenantId, lastUsedAtMs, purposeMark, steps };
}

/** Returns an upper bound of the rows' size in a register. */
export function bytesOfRows(rows: readonly PackedUsageRow[]): number {
  return rows.reduce(
    (sum, { name, tenantId, bytes }) =>
      sum + name.length + tenantId.length + bytes.length + ROW_OVERHEAD_BYTES,
    0,
  );
}

function rowFields({ name, tenantId, bytes }: PackedUsageRow): unknown[] {
  return [name, tenantId, bytes];
}

function readRow(element: unknown, what: string): PackedUsageRow {
  const fields = new FieldReader(what, element);
  const row = {
    name: fields.string('name', MAX_TEXT_CHARS),
    tenantId: fields.string('tenant', MAX_TEXT_CHARS) as VolumeId,
    bytes: fields.bytes('steps'),
  };
  fields.end();
  return row;
}

function readMark(element: unknown, what: string): FlushMark {
  const fields = new FieldReader(what, element);
  const mark = {
    writer: fields.string('writer', MAX_TEXT_CHARS),
    sequence: fields.int('sequence', 1),
    position: fields.int('position', 1),
  };
  fields.end();
  return mark;
}
