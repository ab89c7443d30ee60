/** An application that uses `open()` from the built package, and so is a compute node itself. */
import { dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Client } from '@libsql/client';
import type * as Tidemark from '../../../client/open.ts';
import { MAIN } from '../../support/processes/real-cluster.ts';
import { nowMs, type Recorder } from '../history.ts';
import { quickScenarios } from './client-scenarios.ts';
import { type ApplicationConfig, Worker } from './worker.ts';

export async function runEmbeddedApplication(config: ApplicationConfig, record: Recorder): Promise<void> {
  const entry = pathToFileURL(join(dirname(MAIN), '../client/open.js'));
  const { open } = (await import(entry.href)) as typeof Tidemark;
  const worker = new Worker('open()', config, record);
  let db: Tidemark.Client | undefined;
  // The operator may be stopping the primary just now.
  while (db === undefined && !worker.isStopped()) {
    const fromMs = nowMs();
    db = await open({ nodes: config.storageNodes, backup: { url: config.backupUrl } }).catch(
      (error: unknown) => void worker.recordError(error, fromMs),
    );
  }
  // It leaves the other volumes alone, since the operator wants to see them close as idle.
  await worker.run(
    ['main'],
    quickScenarios(() => db as unknown as Client),
  );
  await db?.close();
}
