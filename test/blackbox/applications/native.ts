/** An application that uses the native `libsql` package. Its calls block, so it needs a process of its own. */
import Database from 'libsql';
import type { Recorder } from '../history.ts';
import { insertSql, ROLLBACK_STATEMENTS, VOLUMES } from '../schema.ts';
import { type ApplicationConfig, type Scenario, Worker } from './worker.ts';

/** Each of the three compute nodes may refuse a baton once, and its replacement reports the lost state. */
const MAX_LOSS_REPORTS = 4;

export async function runNativeApplication(config: ApplicationConfig, record: Recorder): Promise<void> {
  // The connections last as long as the process, and are never reopened: they must survive restarts of the server.
  const urls = [config.http10Url, config.http11Url];
  const connections = new Map<string, Database.Database>(
    VOLUMES.map((volume, i) => [volume, new Database(`${urls[i % urls.length]}/${volume}`)]),
  );
  const single: Scenario = (worker, volume) =>
    worker.transaction(volume, 'one statement', async ({ id, parts, committing }) => {
      const statement = connections.get(volume)!.prepare(insertSql(id, ...parts));
      committing();
      statement.run();
    });
  const interactive: Scenario = (worker, volume) =>
    worker.transaction(volume, 'interactive', async ({ id, parts, committing }) => {
      const db = connections.get(volume)!;
      // `db.transaction()` would replace the error of a failed COMMIT with that of its ROLLBACK.
      db.exec('BEGIN IMMEDIATE');
      try {
        for (const part of parts) db.prepare(insertSql(id, part)).run();
        if (worker.random.chance(0.2)) db.exec(worker.random.pick(ROLLBACK_STATEMENTS));
        committing();
        db.exec('COMMIT');
      } catch (error) {
        rollBack(db);
        throw error;
      }
    });
  const read: Scenario = (worker, volume) =>
    worker.read(volume, async (sql) => connections.get(volume)!.prepare(sql).raw().all() as unknown[][]);

  const worker = new Worker('native libsql', config, record);
  await worker.run(VOLUMES, [single, interactive, read]);
  // The faults have stopped. After a loss has been reported, the connection must work.
  for (const volume of VOLUMES) {
    let attempt = read(worker, volume);
    for (let i = 0; i < MAX_LOSS_REPORTS; i += 1) attempt = attempt.catch(() => read(worker, volume));
    await attempt.catch((error: Error) =>
      worker.violation(`its connection to ${volume} stays broken: ${error.message}`),
    );
  }
}

function rollBack(db: Database.Database): void {
  try {
    db.exec('ROLLBACK');
  } catch {
    // The transaction has already ended.
  }
}
