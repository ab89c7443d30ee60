/**
 * Converts libSQL's vector indexes. libSQL keeps a graph in shadow tables and leaves the index's own b-tree
 * empty, so a search here would find nothing in it.
 */
import { scaledToMemory } from '../../../src/adapters/process-memory.ts';
import { MIB, PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import { SqlFailure } from '../../engine/api.ts';
import { quoted } from '../../engine/sql/names.ts';
import type { PlainDatabase } from '../../engine/worker/sqlite/plain-database.ts';
import { createsVectorIndex, parseVectorIndex } from '../vectors/index-definition.ts';
import { completeVectorIndex } from '../vectors/index-schema.ts';
import { dropGraph } from '../vectors/libsql-graph.ts';

/** The new indexes stay in memory until the import ends, within the limit of patched-file.ts. */
const MAX_REBUILT_BYTES = 384 * MIB;
/** What an index entry takes besides a byte per dimension, at most. */
const ENTRY_OVERHEAD_BYTES = 32;

/** Rebuilds the indexes that libSQL wrote, and returns notes on those that had to be skipped. */
export function rebuildVectorIndexes(db: PlainDatabase): readonly string[] {
  const notes: string[] = [];
  let spareBytes = scaledToMemory(MAX_REBUILT_BYTES);
  const indexes = db.query(
    "SELECT name, tbl_name, sql FROM sqlite_schema WHERE type = 'index' AND sql NOT NULL ORDER BY rowid",
  );
  for (const [name, table, sql] of indexes.map((row) => row.map(String) as [string, string, string])) {
    // An index that Tidemark built has a graph if an earlier release loaded it from a dump.
    if (createsVectorIndex(sql)) dropGraph((query, args) => db.query(query, args), name);
    if (!isFromLibsql(sql)) continue;
    db.execute(`DROP INDEX ${quoted(name)}`);
    const skip = (why: string): number => notes.push(`index ${name} of table ${table} was skipped: ${why}`);
    try {
      // libSQL accepts UNIQUE here, but does not enforce it.
      const plain = sql.replace(/^CREATE UNIQUE/, 'CREATE');
      const complete = completeVectorIndex(plain, (query, args) => db.query(query, args)) ?? plain;
      const bytes = estimatedBytes(db, table, parseVectorIndex(complete)?.shape?.dimensions ?? 0);
      if (bytes > spareBytes) {
        skip(`it is too large to rebuild during an import; afterwards, run ${plain}`);
        continue;
      }
      db.query(complete);
      spareBytes -= bytes;
    } catch (error) {
      if (!(error instanceof SqlFailure) || error.error.code !== 'SQLITE_ERROR') throw error;
      skip(error.message);
    }
  }
  return notes;
}

function isFromLibsql(sql: string): boolean {
  try {
    return parseVectorIndex(sql)?.shape === null;
  } catch (error) {
    // Tidemark would not have created an index that it cannot parse.
    if (error instanceof SqlFailure) return true;
    throw error;
  }
}

function estimatedBytes(db: PlainDatabase, table: string, dimensions: number): number {
  const rows = Number(db.query(`SELECT count(*) FROM ${quoted(table)}`)[0]?.[0]);
  const entryBytes = dimensions + ENTRY_OVERHEAD_BYTES;
  // An entry of about a quarter of a page or more also takes overflow pages.
  return rows * (entryBytes < PAGE_SIZE_BYTES / 4 ? entryBytes : entryBytes + PAGE_SIZE_BYTES);
}
