/** Runs the CREATE INDEX of a vector index, which needs more than SQLite does for it. */
import type { SqlValue } from '../../engine/api.ts';
import { parseVectorIndex } from './index-definition.ts';
import { completeVectorIndex } from './index-schema.ts';
import { dropGraph, hasGraph } from './libsql-graph.ts';
import { inSavepoint, type SchemaEditor } from '../../engine/worker/handle/schema-editor.ts';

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
  inSavepoint(editor, SAVEPOINT, () => {
    dropGraph(query, name);
    query(complete ?? sql);
  });
  return true;
}
