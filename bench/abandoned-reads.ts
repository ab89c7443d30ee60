/** Measures how soon the compute node ends an endless read after its client has disconnected. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { RunningStatement } from '../compute-node/engine/running-batches.ts';
import { TidemarkError } from '../src/base/errors.ts';
import { median } from './contest.ts';
import { AdminDriver } from './drivers/admin.ts';
import { WsConnection, type WsTarget } from './drivers/ws.ts';
import type { SuiteOutcome } from './suite.ts';

const ENDLESS = 'WITH RECURSIVE g(i) AS (SELECT 1 UNION ALL SELECT i+1 FROM g) SELECT max(i) FROM g';
const READS = 5;
/** By this age the read has moved to a reader thread. */
const RUNNING_MS = 100;
const TIMEOUT_MS = 20_000;

/** Each function starts the read and returns a function that disconnects, which makes the request fail. */
const CLIENTS: Readonly<Record<string, (target: WsTarget) => Promise<() => void>>> = {
  WebSocket: async (target) => {
    const connection = await WsConnection.open(target);
    connection.execute(ENDLESS).catch(() => undefined);
    return () => connection.close();
  },
  HTTP: async ({ httpOrigin, volume, authToken }) => {
    const controller = new AbortController();
    fetch(`${httpOrigin}${volume === 'main' ? '' : `/${volume}`}/v2/pipeline`, {
      method: 'POST',
      headers: {
        'content-type': 'application/json',
        ...(authToken === null ? {} : { authorization: `Bearer ${authToken}` }),
      },
      body: JSON.stringify({ requests: [{ type: 'execute', stmt: { sql: ENDLESS } }] }),
      signal: controller.signal,
    }).catch(() => undefined);
    return () => controller.abort();
  },
};

export async function measureAbandonedReads(target: WsTarget): Promise<SuiteOutcome> {
  const admin = new AdminDriver(target);
  const found: { readonly protocol: string; readonly endedMs: readonly number[] }[] = [];
  for (const [protocol, startRead] of Object.entries(CLIENTS)) {
    const endedMs: number[] = [];
    for (let i = 0; i < READS; i++) {
      const disconnect = await startRead(target);
      await until(admin, 'start', (read) => read !== undefined && read.ageMs > RUNNING_MS).finally(
        disconnect,
      );
      const disconnectedMs = performance.now();
      await until(admin, 'end', (read) => read === undefined);
      endedMs.push(performance.now() - disconnectedMs);
    }
    found.push({ protocol, endedMs });
  }
  return {
    tables: [
      {
        title: 'Time until a read ends after its client disconnects',
        head: ['', 'median ms', 'max ms'],
        rows: found.map(({ protocol, endedMs }) => [
          `Tidemark, ${protocol}`,
          median(endedMs).toFixed(1),
          Math.max(...endedMs).toFixed(1),
        ]),
      },
    ],
    targets: [
      {
        name: 'longest time until a read ends after its client disconnects',
        wanted: 100,
        is: 'at-most',
        unit: 'ms',
        found: Math.max(...found.flatMap(({ endedMs }) => endedMs)),
      },
    ],
    results: { abandonedReads: found },
  };
}

async function until(
  admin: AdminDriver,
  event: 'start' | 'end',
  hasHappened: (read: RunningStatement | undefined) => boolean,
): Promise<void> {
  const deadlineMs = performance.now() + TIMEOUT_MS;
  while (performance.now() < deadlineMs) {
    const { statements } = await admin.json<{ statements: RunningStatement[] }>('GET', '/-/statements');
    if (hasHappened(statements.find(({ sql }) => sql === ENDLESS))) return;
    await sleep(1);
  }
  throw new TidemarkError('TIMEOUT', `the endless read did not ${event} within ${TIMEOUT_MS / 1_000} s`);
}
