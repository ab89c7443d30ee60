/** Rows with a random text key and a vector, which do not compress, and the operations on them. */
import type { DataSet } from './data-set.ts';

/** Five rows with a vector of 192 floats fill a page, which leaves no free space to compress. */
const VECTOR_BYTES = 768;
/** A row and its entry in the index take about this much of the file. */
const ROW_BYTES = 865;
const COLUMNS = 'id INTEGER PRIMARY KEY, name TEXT NOT NULL UNIQUE, embedding BLOB NOT NULL';
const SCAN = 'SELECT count(*), sum(id % 1009 * length(embedding)), min(name) FROM documents';
const REBUILD = [
  'BEGIN',
  `CREATE TABLE rebuilt (${COLUMNS}, CHECK (id > 0))`,
  'INSERT INTO rebuilt SELECT id, name, embedding FROM documents',
  'DROP TABLE documents',
  'ALTER TABLE rebuilt RENAME TO documents',
  'COMMIT',
];

export const EMBEDDINGS: DataSet = {
  name: 'random',
  about: 'random text keys and vectors that do not compress',
  megabytes: 45,
  isEncrypted: false,
  tables: [{ name: 'documents', columns: COLUMNS, line: String.raw`id, name, '\\x' || hex(embedding)` }],
  fill: (db, bytes) => {
    const rows = Math.ceil(bytes / ROW_BYTES);
    db.exec(`WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ${rows})
      INSERT INTO documents SELECT i, hex(randomblob(16)), randomblob(${VECTOR_BYTES}) FROM n`);
    return rows;
  },
  scan: SCAN,
  summary: SCAN,
  operations: [
    { name: 'import', title: 'import', kind: 'import', goal: 2 },
    {
      name: 'rebuild',
      title: 'table rebuild',
      kind: 'write',
      goal: 3,
      plan: () => ({ statements: REBUILD.map((sql) => ({ sql })) }),
    },
    {
      name: 'vacuum',
      title: 'VACUUM after scattered deletions',
      kind: 'write',
      goal: 2,
      // The keys are random, so this deletes a quarter of the rows from all over the table.
      plan: () => ({
        setUp: "DELETE FROM documents WHERE substr(name, 32) IN ('0', '1', '2', '3')",
        statements: [{ sql: 'VACUUM' }],
      }),
    },
  ],
};
