/** An application with an embedded replica of each volume. Its calls block, so it needs a process of its own. */
import { join } from 'node:path';
import Database from 'libsql';
import type { Recorder } from '../history.ts';
import { FAILING_STATEMENT, insertSql, ROLLBACK_STATEMENTS, VOLUMES } from '../schema.ts';
import { type ApplicationConfig, type Scenario, Worker } from './worker.ts';

/** The client replaces these errors with words of its own. */
const HIDDEN_CODES = [
  [/NamespaceDoesntExist|NAMESPACE_DOESNT_EXIST/, 'VOLUME_NOT_FOUND'],
  [/PrimaryHandshakeTimeout/, 'UNAVAILABLE'],
] as const;

export async function runReplicaApplication(config: ApplicationConfig, record: Recorder): Promise<void> {
  // The replicas are never reopened: they must follow failovers, backtracks and recreated volumes.
  const urls = [config.http10Url, config.http11Url];
  const replicas = new Map<string, Database.Database>();
  const use = <T>(volume: string, work: (db: Database.Database) => T): T => {
    const path = join(config.directory, `replica-${config.firstId}-${volume}.db`);
    const syncUrl = `${urls[replicas.size % urls.length]}/${volume}`;
    try {
      const db = replicas.get(volume) ?? new Database(path, { syncUrl });
      replicas.set(volume, db);
      // An earlier ROLLBACK has not reached the cluster.
      if (db.inTransaction) db.exec('ROLLBACK');
      return work(db);
    } catch (error) {
      throw withCode(error as Error);
    }
  };
  const single: Scenario = (worker, volume) =>
    worker.transaction(volume, 'one statement', async ({ id, parts, committing }) =>
      use(volume, (db) => {
        const statement = db.prepare(insertSql(id, ...parts));
        committing();
        statement.run();
      }),
    );
  const script: Scenario = (worker, volume) =>
    worker.transaction(volume, 'script', async ({ id, parts, committing }) =>
      use(volume, (db) => {
        const statements = parts.map((part) => insertSql(id, part));
        if (worker.random.chance(0.3)) statements.splice(1, 0, FAILING_STATEMENT);
        else committing();
        rollingBack(db, () => db.exec(['BEGIN IMMEDIATE', ...statements, 'COMMIT'].join(';')));
      }),
    );
  const interactive: Scenario = (worker, volume) =>
    worker.transaction(volume, 'interactive', async ({ id, parts, committing }) =>
      use(volume, (db) =>
        rollingBack(db, () => {
          const statements = parts.map((part) => insertSql(id, part));
          if (worker.random.chance(0.2)) statements.splice(1, 0, worker.random.pick(ROLLBACK_STATEMENTS));
          db.exec('BEGIN IMMEDIATE');
          // The application sends the rest of its transaction after an error. None of it may commit.
          const errors = statements.flatMap((sql) => errorsOf(() => db.prepare(sql).run()));
          if (errors.length > 0) throw errors[0];
          committing();
          db.exec('COMMIT');
        }),
      ),
    );
  const read: Scenario = (worker, volume) =>
    worker.read(volume, async (sql) =>
      use(volume, (db) => {
        db.sync();
        return db.prepare(sql).raw().all() as unknown[][];
      }),
    );

  const worker = new Worker('embedded replica', config, record);
  await worker.run(VOLUMES, [single, script, interactive, read, read]);
  for (const volume of VOLUMES) {
    try {
      await read(worker, volume);
      const found = use(volume, (db) => db.prepare('SELECT * FROM pragma_integrity_check').raw().all());
      if (String(found) !== 'ok') worker.violation(`its copy of ${volume} is damaged: ${found}`);
    } catch (error) {
      worker.violation(`its copy of ${volume} stays broken: ${(error as Error).message}`);
    }
  }
}

function errorsOf(work: () => unknown): unknown[] {
  try {
    work();
    return [];
  } catch (error) {
    return [error];
  }
}

function rollingBack(db: Database.Database, work: () => unknown): void {
  const errors = errorsOf(work);
  if (db.inTransaction) errorsOf(() => db.exec('ROLLBACK'));
  if (errors.length > 0) throw errors[0];
}

/** The client quotes Tidemark's code in its message. A write may have committed if only its sync has failed. */
function withCode(error: Error): Error {
  const { message } = error;
  const hidden = HIDDEN_CODES.find(([pattern]) => pattern.test(message))?.[1];
  const code = hidden ?? /(?:^|")([A-Z][A-Z_]+): /.exec(message)?.[1];
  if (code === undefined) return error;
  const isOfSync = message.startsWith('Replication') && !/^(?:INTERNAL|CORRUPT|BAD_REQUEST)$/.test(code);
  return Object.assign(new Error(message), { code: isOfSync ? 'OUTCOME_UNKNOWN' : code });
}
