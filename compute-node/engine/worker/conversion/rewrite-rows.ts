/**
 * Stores the defaults that rows lack. It also computes stored columns again if they may be indexed, because any later
 * UPDATE would do that without telling their indexes.
 */
import { isSameName, quoted } from '../../sql/names.ts';
import type { SqlHandle } from '../handle/sql-handle.ts';
import type { ComputedTable } from '../stamps/computed-parts.ts';
import type { ParsedSchema, ParsedTable } from '../stamps/schema-structs.ts';
import { failureOf } from './row-failures.ts';

const ROWID_NAMES: readonly string[] = ['rowid', '_rowid_', 'oid'];

/** Returns a sentence about the rows that the running SQLite refuses to write, or null. Those stay as they are. */
export function rewriteRows(
  handle: SqlHandle,
  schema: ParsedSchema,
  { table, defaults, indexes }: ComputedTable,
): string | null {
  const isEveryRow = indexes.length > 0 && table.columns.some(({ generated }) => generated === 'stored');
  if (!isEveryRow && defaults.length === 0) return null;
  const ordinary = table.columns.filter(({ generated }) => generated === null);
  const column = quoted(
    defaults[0]?.column ?? (ordinary.find(({ isKey }) => !isKey) ?? ordinary[0])?.name ?? '',
  );
  const mayLack = defaults.map(({ column, value }) => `${quoted(column)} IS ${value}`).join(' OR ');
  const wanted = isEveryRow ? '1' : mayLack;
  // An UPDATE writes all columns of a row.
  const update = `UPDATE OR ABORT main.${quoted(table.name)} NOT INDEXED SET ${column} = ${column}`;
  let problem: string | null = null;
  schema.withoutIndexes(table, indexes, () => {
    if (failureOf(() => handle.queryRows(`${update} WHERE ${wanted}`)) !== null)
      problem = rewriteOneByOne(handle, table, update, wanted);
  });
  return problem;
}

/** One row that fails undoes a statement for all. The keys wait in a temporary table, since they may not fit in memory. */
function rewriteOneByOne(
  handle: SqlHandle,
  table: ParsedTable,
  update: string,
  wanted: string,
): string | null {
  const key = keyOf(handle, table);
  if (key.length === 0) return `the rows of table ${table.name} cannot be written any more`;
  const columns = key.map((_, at) => `k${at}`).join(', ');
  handle.execute(`CREATE TEMP TABLE row_keys (${columns})`);
  handle.queryRows(
    `INSERT INTO temp.row_keys SELECT ${key.join(', ')} FROM main.${quoted(table.name)} NOT INDEXED WHERE ${wanted}`,
  );
  const count = handle.queryNumber('SELECT count(*) FROM temp.row_keys');
  const updateOne = `${update} WHERE (${key.join(', ')}) = (SELECT ${columns} FROM temp.row_keys WHERE rowid = ?1)`;
  let failures = 0;
  let reason = '';
  for (let at = 1n; at <= count; at += 1n) {
    const failed = failureOf(() => handle.queryRows(updateOne, [at]));
    if (failed === null) continue;
    failures += 1;
    reason ||= failed.message;
  }
  handle.execute('DROP TABLE temp.row_keys');
  if (failures === 0) return null;
  return `${failures} of the rows of table ${table.name} can be updated only with other values: ${reason}`;
}

/** Returns the columns that identify a row, or none if other columns have all the names of its rowid. */
function keyOf(handle: SqlHandle, { name, columns }: ParsedTable): string[] {
  const [[isWithoutRowid] = []] = handle.queryRows(
    "SELECT wr FROM pragma_table_list(?1) WHERE schema = 'main'",
    [name],
  );
  if (isWithoutRowid === 1n) return columns.filter(({ isKey }) => isKey).map((column) => quoted(column.name));
  return ROWID_NAMES.filter((rowid) => !columns.some((column) => isSameName(column.name, rowid))).slice(0, 1);
}
