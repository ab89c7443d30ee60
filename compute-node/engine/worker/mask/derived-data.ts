/** Removes the old values that SQLite keeps in live rows of its own after the rows that they came from have changed. */
import { badRequest } from '../../../../src/base/errors.ts';
import { SqlFailure } from '../../api.ts';
import { quoted } from '../../sql/names.ts';
import {
  VIRTUAL_TABLES,
  type VirtualTableDefinition,
  virtualTableOf,
} from '../../sql/virtual-table-definition.ts';
import type { PlainDatabase } from '../sqlite/plain-database.ts';

/** These tables hold samples of index keys. `sqlite_stat1` has only counts. */
const SAMPLE_TABLES =
  "SELECT name FROM sqlite_schema WHERE type = 'table' AND name IN ('sqlite_stat2', 'sqlite_stat3', 'sqlite_stat4')";
const INDEXED = 'temp._tidemark_indexed';
const WORDS = 'temp._tidemark_words';
/** An R-tree node has a header that ends with its number of cells, and each cell has a rowid and the coordinates. */
const NODE = { headerBytes: 4, countAt: 2, rowidBytes: 8, coordinateBytes: 4 } as const;

/** Throws BAD_REQUEST for a full-text index that it cannot rebuild. */
export function scrubDerivedData(db: PlainDatabase): void {
  for (const [table] of db.query(SAMPLE_TABLES)) db.execute(`DELETE FROM ${table}`);
  for (const [name, sql] of db.query(VIRTUAL_TABLES).map((row) => row.map(String) as [string, string])) {
    const definition = virtualTableOf(sql);
    const { module, options, shadowSuffixes } = definition;
    if (shadowSuffixes.includes('node')) clearUnusedCells(db, name);
    if (module !== 'fts5') continue;
    // An index keeps the words of changed rows until it merges its segments, and for ever if no trigger updates it.
    if (options.content === '' && db.query(`SELECT 1 FROM ${quoted(`${name}_idx`)} LIMIT 1`).length > 0)
      throw badRequest(
        `the full-text index ${name} may have original words, and no content to rebuild it from`,
        {
          nextStep: `End the mask with INSERT INTO ${quoted(name)}(${quoted(name)}) VALUES ('delete-all'), and fill the index in the masked volume.`,
        },
      );
    rebuild(db, name, definition);
  }
}

/** An index of external content may leave rows out on purpose, such as drafts. Its table of sizes lists the others, or else its words do. */
function rebuild(db: PlainDatabase, index: string, { columns, options }: VirtualTableDefinition): void {
  const { content, content_rowid: key = 'rowid', columnsize } = options;
  const [table, names] = [`main.${quoted(index)}`, columns.map(quoted).join()];
  const command = (text: string): string => `INSERT INTO ${table}(${quoted(index)}) VALUES ('${text}');`;
  const listRows =
    columnsize === '0'
      ? `CREATE VIRTUAL TABLE ${WORDS} USING fts5vocab(main, ${quoted(index)}, instance);
        CREATE TABLE ${INDEXED} AS SELECT DISTINCT doc FROM ${WORDS}; DROP TABLE ${WORDS}`
      : `CREATE TABLE ${INDEXED} AS SELECT id FROM ${quoted(`${index}_docsize`)}`;
  try {
    if (!content) db.execute(command(content === '' ? 'delete-all' : 'rebuild'));
    else
      db.execute(`${listRows}; ${command('delete-all')}
        INSERT INTO ${table}(rowid, ${names}) SELECT ${[key, ...columns].map((name) => `c.${quoted(name)}`)}
          FROM main.${quoted(content)} AS c WHERE c.${quoted(key)} IN ${INDEXED};
        DROP TABLE ${INDEXED}`);
  } catch (error) {
    if (!(error instanceof SqlFailure) || error.error.code !== 'SQLITE_ERROR') throw error;
    throw badRequest(`the full-text index ${index} cannot be rebuilt: ${error.message}`, {
      nextStep: 'Make the mask drop that index, which would otherwise keep the original words.',
    });
  }
}

/** An R-tree leaves a removed cell's bytes behind the cells that remain in its node. */
function clearUnusedCells(db: PlainDatabase, tree: string): void {
  const columnsOf = (table: string): number =>
    db.query('SELECT 1 FROM pragma_table_info(?1)', [table]).length;
  // The table of rowids has two columns of its own, and then the auxiliary ones.
  const coordinates = columnsOf(tree) - 1 - (columnsOf(`${tree}_rowid`) - 2);
  const cellBytes = NODE.rowidBytes + coordinates * NODE.coordinateBytes;
  const nodes = quoted(`${tree}_node`);
  for (const [number = null, data] of db.rows(`SELECT nodeno, data FROM ${nodes}`)) {
    const node = Buffer.from(data as Uint8Array);
    node.fill(0, Math.min(node.length, NODE.headerBytes + node.readUInt16BE(NODE.countAt) * cellBytes));
    if (!node.equals(data as Uint8Array))
      db.query(`UPDATE ${nodes} SET data = ?1 WHERE nodeno = ?2`, [node, number]);
  }
}
