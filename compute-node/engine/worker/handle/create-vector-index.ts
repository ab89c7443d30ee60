/** Runs the CREATE INDEX of a vector index, which needs more than SQLite does for it. */
import { SqlFailure, type SqlValue } from '../../api.ts';
import { parseVectorIndex } from '../vectors/index-definition.ts';
import { completeVectorIndex } from '../vectors/index-schema.ts';
import { dropGraph, hasGraph } from '../vectors/libsql-graph.ts';
import type { SchemaEditor } from './alter-column.ts';

const SAVEPOINT = '"tidemark: vector index"';

/**
 * Creates the index with the options that it needs and drops libSQL's graph, in one transaction. The column
 * is inspected only now, when no other writer can change it any more. Returns false if SQLite can run `sql`
 * as it is. That holds for the statement that this function runs itself.
 */
export function createVectorIndex(editor: SchemaEditor, sql: string): boolean {
  const query = (text: string, args?: readonly SqlValue[]): SqlValue[][] => editor.queryRows(text, args);
  const complete = completeVectorIndex(sql, query);
  const name = parseVectorIndex(sql)?.name;
  if (name === undefined || !hasGraph(query, name)) {
    if (complete !== null) query(complete);
    return complete !== null;
  }
  editor.execute(`SAVEPOINT ${SAVEPOINT}`);
  try {
    dropGraph(query, name);
    query(complete ?? sql);
    editor.execute(`RELEASE ${SAVEPOINT}`);
  } catch (error) {
    undo(editor);
    throw error;
  }
  return true;
}

function undo(editor: SchemaEditor): void {
  try {
    // A full disk or an interrupt has ended the transaction already.
    if (!editor.isAutocommit) editor.execute(`ROLLBACK TO ${SAVEPOINT}; RELEASE ${SAVEPOINT}`);
  } catch (error) {
    if (!(error instanceof SqlFailure)) throw error;
    editor.rollback();
  }
}
