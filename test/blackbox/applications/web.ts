/** An application that reaches the cluster through nginx with `@libsql/client`, Drizzle and Hrana cursors. */
import { type Client, createClient } from '@libsql/client';
import { BatchCond, openHttp, openWs, type Stream } from '@libsql/hrana-client';
import type { Recorder } from '../history.ts';
import { insertSql, VOLUMES } from '../schema.ts';
import { type ClientOf, quickScenarios, slowScenarios } from './client-scenarios.ts';
import { sessionScenario } from './session-scenarios.ts';
import { type ApplicationConfig, GaveUp, type Rows, type Scenario, Worker } from './worker.ts';

const MAX_IMPATIENT_TIMEOUT_MS = 100;

export async function runWebApplication(config: ApplicationConfig, record: Recorder): Promise<void> {
  const urls = {
    'HTTP/1.0': config.http10Url,
    'HTTP/1.1': config.http11Url,
    WebSocket: config.http11Url.replace('http', 'ws'),
  };
  const run = (name: string, scenarios: readonly Scenario[]): Promise<void> =>
    new Worker(name, config, record).run(VOLUMES, scenarios);
  const routes = Object.entries(urls).map(([protocol, url]) => ({ protocol, url, clientOf: clientsAt(url) }));
  await Promise.all([
    ...routes.flatMap(({ protocol, url, clientOf }) => [
      run(`@libsql/client over ${protocol}`, quickScenarios(clientOf)),
      run(`cursors over ${protocol}`, cursorScenarios(url)),
      run(`sessions over ${protocol}`, [streamSession(url)]),
      run(`sessions over ${protocol}`, [streamSession(url)]),
    ]),
    run(
      'slow client',
      routes.flatMap(({ clientOf }) => slowScenarios(clientOf)),
    ),
    run('impatient client', [timesOut(config.http10Url), timesOut(config.http11Url)]),
  ]);
}

function clientsAt(url: string): ClientOf {
  const clients = new Map<string, Client>(
    VOLUMES.map((volume) => [volume, createClient({ url: `${url}/${volume}/` })]),
  );
  return (volume) => clients.get(volume)!;
}

/** Version 3 of the protocol has cursors. */
async function openStream(url: string, version: 2 | 3): Promise<{ stream: Stream; close: () => void }> {
  const client = url.startsWith('ws')
    ? openWs(url, undefined, version)
    : openHttp(url, undefined, undefined, undefined, version);
  await client.getVersion();
  const stream = client.openStream();
  return { stream, close: () => client.close() };
}

function streamSession(url: string): Scenario {
  return sessionScenario(async (volume) => {
    const { stream, close } = await openStream(`${url}/${volume}/`, 2);
    return { query: async (sql) => (await stream.query(sql)).rows, close };
  });
}

function cursorScenarios(url: string): Scenario[] {
  /** Runs each statement only if the previous one succeeded, and returns the rows of the last. */
  const cursor = async (volume: string, statements: readonly string[]): Promise<Rows> => {
    const { stream, close } = await openStream(`${url}/${volume}/`, 3);
    try {
      const batch = stream.batch(true);
      let condition = BatchCond.and(batch, []);
      const results = statements.map((sql) => {
        const step = batch.step().condition(condition);
        const result = step.query(sql);
        condition = BatchCond.ok(step);
        return result;
      });
      const [, ...steps] = await Promise.all([batch.execute(), ...results]);
      const last = steps.at(-1);
      if (last === undefined) throw new Error('the cursor ended before its last step');
      return last.rows;
    } finally {
      close();
    }
  };
  const read: Scenario = (worker, volume) => worker.read(volume, (sql) => cursor(volume, [sql]));
  const write: Scenario = (worker, volume) =>
    worker.transaction(volume, 'cursor', ({ id, parts, committing }) => {
      committing();
      return cursor(volume, ['BEGIN IMMEDIATE', ...parts.map((part) => insertSql(id, part)), 'COMMIT']);
    });
  return [read, write];
}

/** Aborts its request after a few milliseconds, often in the middle of the commit. */
function timesOut(url: string): Scenario {
  return (worker, volume) =>
    worker.transaction(volume, 'batch with a timeout', async ({ id, parts, committing }) => {
      const signal = AbortSignal.timeout(worker.random.below(MAX_IMPATIENT_TIMEOUT_MS));
      const send = (request: Request): Promise<Response> => fetch(request, { signal });
      const client = createClient({ url: `${url}/${volume}/`, fetch: send });
      committing();
      const statements = parts.map((part) => insertSql(id, part));
      await client.batch(statements, 'write').catch((error: unknown) => {
        throw signal.aborted ? new GaveUp() : error;
      });
    });
}
