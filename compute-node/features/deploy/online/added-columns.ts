/** Later rows get an added column's default by an INSERT. This file finds where ADD COLUMN would treat them otherwise. */
import { SqlFailure } from '../../../engine/api.ts';
import { asDefault, definitionOf } from '../../../engine/sql/table-definition.ts';
import type { EmptyCopy } from './empty-copy.ts';
import type { TracedTable } from './traced-table.ts';

const LAST_COLUMN = `SELECT coalesce(dflt_value, 'NULL'), "notnull", hidden FROM pragma_table_xinfo(?, ?) ORDER BY cid DESC`;
const [VIRTUAL, STORED] = [2n, 3n];
const SAMPLE = 'temp._tidemark_sample';
const NEEDS_EMPTY_TABLE = 'adds a column that SQLite adds only to an empty table';

/** A statement has added the table's last column. Returns why it is unproven, to continue "the statement …", or null. */
export function objectionToColumn(copy: EmptyCopy, table: TracedTable): string | null {
  const [[value, isNotNull, kind] = []] = copy.queryRows(LAST_COLUMN, [table.name, table.schema]);
  if (kind === VIRTUAL) return null;
  if (kind === STORED) return NEEDS_EMPTY_TABLE;
  if (/^NULL$/i.test(String(value))) return isNotNull === 1n ? NEEDS_EMPTY_TABLE : null;
  const refersToParent = definitionOf(table.sql).columns.at(-1)?.references.length !== 0;
  if (copy.hasForeignKeys && refersToParent) return NEEDS_EMPTY_TABLE;
  const type = table.columns.at(-1)?.affinity.replace('none', '');
  copy.execute(`CREATE TABLE ${SAMPLE} AS SELECT 1 AS old`);
  try {
    copy.execute(`ALTER TABLE ${SAMPLE} ADD added ${type} DEFAULT ${asDefault(String(value))}`);
    copy.execute(`INSERT INTO ${SAMPLE} DEFAULT VALUES`);
    const values = copy.queryRows(`SELECT DISTINCT quote(added) FROM ${SAMPLE}`);
    return values.length === 1
      ? null
      : `has a default that is ${values[0]} in old rows, but ${values[1]} in new ones`;
  } catch (error) {
    if (!(error instanceof SqlFailure)) throw error;
    return NEEDS_EMPTY_TABLE;
  } finally {
    copy.execute(`DROP TABLE ${SAMPLE}`);
  }
}
