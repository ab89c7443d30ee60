/**
 * The worker's part of an import. It holds the writer lock on an empty database while the main thread submits
 * the file's pages to the volume. The import's connection keeps the lock until `import-end`.
 */
import type { FromWorker } from '../worker-messages.ts';
import type { Connection } from './connection.ts';
import type { Work } from './scheduling/scheduler.ts';
import { asSqlFailure } from './sqlite/sql-errors.ts';
import { SCHEMA_COOKIE_AT, u32 } from '../database-file/sqlite-header.ts';
import type { WriterLock } from './scheduling/writer-lock.ts';

type ImportReady = Extract<FromWorker, { readonly kind: 'import-ready' }>;

export function* beginImport(
  connection: Connection,
  writerLock: WriterLock<Connection>,
  nowMs: () => number,
  report: (message: ImportReady) => void,
): Work {
  const refuse = (code: NonNullable<ImportReady['error']>['code'], message: string): void => {
    writerLock.release(connection, nowMs());
    report({ kind: 'import-ready', error: { code, message }, schemaCookie: 0 });
  };
  try {
    const handle = connection.handle();
    const deadlineMs = nowMs() + handle.settings.busyTimeoutMs;
    while (!writerLock.acquire(connection, nowMs())) {
      const wake = yield { kind: 'event', deadlineMs };
      if (wake === 'late' && !connection.holdsWriterLock()) {
        return refuse(
          'OVERLOADED',
          'another connection holds the writer lock; retry the import when no client is writing',
        );
      }
    }
    handle.setReadMode('head');
    if (handle.queryNumber('SELECT count(*) FROM sqlite_schema') > 0) {
      return refuse('NOT_EMPTY', 'the volume already has tables; import into a new volume');
    }
    // Remove the free pages of dropped tables first, or the import would overwrite them before it commits.
    if (handle.queryNumber('PRAGMA page_count') > 1) {
      handle.setVacuuming(true);
      try {
        handle.execute('VACUUM');
      } finally {
        handle.setVacuuming(false);
      }
    }
    const header = new Uint8Array(100);
    handle.file.read(header, 0);
    report({
      kind: 'import-ready',
      error: null,
      schemaCookie: u32(header, SCHEMA_COOKIE_AT),
    });
  } catch (thrown) {
    const { error } = asSqlFailure(thrown);
    refuse('UNAVAILABLE', `the volume could not be prepared: ${error.message}`);
  }
}
