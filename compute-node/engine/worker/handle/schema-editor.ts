/** Makes a schema change that takes several SQL statements atomic. */
import { SqlFailure, type SqlValue } from '../../api.ts';
import type { Pointer } from '../sqlite/sqlite-library.ts';

/** The connection that makes the change. It holds the writer lock. */
export interface SchemaEditor {
  readonly database: Pointer;
  readonly isAutocommit: boolean;
  execute(sql: string): void;
  /** Rolls back the whole transaction; cannot fail. */
  rollback(): void;
  queryRows(sql: string, args?: readonly SqlValue[]): SqlValue[][];
}

/** Runs `work` in a savepoint with the quoted `name`. If it fails, undoes it and then calls `afterUndo`. */
export function inSavepoint(
  editor: SchemaEditor,
  name: string,
  work: () => void,
  afterUndo?: () => void,
): void {
  editor.execute(`SAVEPOINT ${name}`);
  try {
    work();
    editor.execute(`RELEASE ${name}`);
  } catch (error) {
    undo(editor, name);
    afterUndo?.();
    throw error;
  }
}

function undo(editor: SchemaEditor, name: string): void {
  try {
    // A full disk or an interrupt has ended the transaction already.
    if (!editor.isAutocommit) editor.execute(`ROLLBACK TO ${name}; RELEASE ${name}`);
  } catch (error) {
    if (!(error instanceof SqlFailure)) throw error;
    editor.rollback();
  }
}
