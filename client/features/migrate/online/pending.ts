/** Reads a volume's schema, and the statements of the migrations that it lacks. */
import {
  type PlacedStatement,
  RejectedStatement,
  SCHEMA_QUERY,
  type SchemaDefinition,
} from '../../../../compute-node/features/deploy/online/api.ts';
import { messageAlone } from '../../../../src/base/errors.ts';
import type { ApplyOptions } from '../api.ts';
import { pendingOf } from '../apply-pending.ts';
import { type Connect, queryOne } from '../../../remote/connection.ts';
import type { MigrationFolder } from '../folder.ts';
import { FileError } from '../formats/errors.ts';
import type { JournalState } from '../journal.ts';
import { scriptOf } from '../script.ts';

export interface PendingWork {
  readonly journal: JournalState;
  readonly schema: readonly SchemaDefinition[];
  /** Each file begins with a statement that sets `foreign_keys` as it will be while the file runs. */
  readonly statements: readonly PlacedStatement[];
}

export async function readPending(
  connect: Connect,
  folder: MigrationFolder,
  options: ApplyOptions,
): Promise<PendingWork> {
  const journal = await pendingOf(connect, folder, options);
  const connection = await connect();
  const rows = await queryOne(connection, SCHEMA_QUERY).finally(() => connection.close());
  const statements = journal.pending.flatMap((migration) => {
    const script = scriptOf(folder.format, migration);
    const sql = `PRAGMA foreign_keys = ${(script.foreignKeys ?? options.foreignKeys) === 'on' ? 'ON' : 'OFF'}`;
    return [{ sql, line: 1 }, ...script.before, ...script.statements, ...script.after].map((one) => ({
      ...one,
      file: migration.file.path,
      isRepeated: journal.twins.some((twin) => twin.migration === migration && twin.relation === 'repeat'),
    }));
  });
  const schema = rows.map(([name, sql]) => ({ name: String(name), sql: String(sql) }));
  return { journal, statements, schema };
}

/** Rethrows an error of the analysis, with the file and the line if a statement has caused it. */
export function rethrowWithPlace(error: unknown): never {
  if (!(error instanceof RejectedStatement)) throw error;
  const { code, statement, message, nextStep } = error;
  const { file, line } = statement;
  throw new FileError(code, { file, line }, messageAlone(message, nextStep), nextStep ?? '', error);
}
