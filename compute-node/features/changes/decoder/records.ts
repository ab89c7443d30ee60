/** Decodes cells into rows and keys (sqlite.org/fileformat2.html, section 2). */
import { TidemarkError } from '../../../../src/base/errors.ts';
import { type Cell, skipVarint, smallVarint } from '../../../engine/database-file/btree-page.ts';
import {
  compareKeys,
  decodeRecord,
  prefixBytes,
  type RawValue,
} from '../../../engine/database-file/record.ts';
import type { Tree, TreeKey } from '../../diff/trees.ts';
import type { SqlValue } from '../../../engine/api.ts';
import { decodeExactText } from '../../../engine/exact-text.ts';
import type { DecodedRow } from '../format/encoder.ts';
import { ROWID_SLOT, type StoredTable } from './catalog.ts';
import { recordOf } from './cells.ts';
import type { StatePages } from './pages.ts';

/** The sizes of the values with serial types 0 to 9. */
const FIXED_BYTES = [0, 1, 2, 3, 4, 6, 8, 8, 0, 0];
const FIRST_VARIABLE_TYPE = 12;

export function decodeRow(pages: StatePages, table: StoredTable, cell: Cell): DecodedRow {
  const stored = valuesOf(recordOf(pages, cell));
  const values = table.columns.map(({ slot, initial, isReal }): SqlValue => {
    if (slot === ROWID_SLOT) return cell.rowid;
    const value = stored[slot];
    if (value === undefined) return initial;
    return isReal && typeof value === 'bigint' ? Number(value) : value;
  });
  return { table, rowid: cell.rowid, values };
}

/** Returns the key by which the cell is ordered in its tree. */
export function treeKeyOf(pages: StatePages, tree: Tree, cell: Cell): TreeKey {
  if (tree.kind === 'rowid') return cell.rowid as bigint;
  const count = tree.columns.length;
  const isLocal = cell.overflowPage === 0 || prefixBytes(cell.local, count) <= cell.local.length;
  return decodeRecord(isLocal ? cell.local : recordOf(pages, cell), count);
}

export function compareTreeKeys(tree: Tree, a: TreeKey, b: TreeKey): number {
  if (tree.kind === 'rowid') return a < b ? -1 : a > b ? 1 : 0;
  return compareKeys(a as readonly RawValue[], b as readonly RawValue[], tree.columns);
}

function valuesOf(bytes: Uint8Array): readonly SqlValue[] {
  const record = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  const headerEnd = smallVarint(record, 0);
  const values: SqlValue[] = [];
  let start = headerEnd;
  for (let at = skipVarint(record, 0); at < headerEnd; at = skipVarint(record, at)) {
    const type = smallVarint(record, at);
    const sizeBytes =
      type >= FIRST_VARIABLE_TYPE ? Math.floor((type - FIRST_VARIABLE_TYPE) / 2) : FIXED_BYTES[type];
    if (sizeBytes === undefined || start + sizeBytes > record.length)
      throw new TidemarkError('CORRUPT', 'a record of the database is malformed');
    values.push(valueAt(record, type, start, sizeBytes));
    start += sizeBytes;
  }
  return values;
}

function valueAt(record: Buffer, type: number, start: number, sizeBytes: number): SqlValue {
  if (type >= FIRST_VARIABLE_TYPE) {
    if (type % 2 === 0) return record.subarray(start, start + sizeBytes);
    const text = record.toString('utf8', start, start + sizeBytes);
    return text.includes('\ufffd') ? decodeExactText(record.subarray(start, start + sizeBytes)) : text;
  }
  switch (type) {
    case 0:
      return null;
    case 6:
      return record.readBigInt64BE(start);
    case 7: {
      const value = record.readDoubleBE(start);
      return Number.isNaN(value) ? null : value;
    }
    case 8:
      return 0n;
    case 9:
      return 1n;
    default:
      return BigInt(record.readIntBE(start, sizeBytes));
  }
}
