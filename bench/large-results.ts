/**
 * Measures how much compute node memory a result of a million rows needs, for each way of reading it. Each
 * measurement uses a new process, because memory left by the previous one would hide some growth.
 */
import { request as httpRequest } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { TidemarkError } from '../src/base/errors.ts';
import { MIB } from '../src/base/limits.ts';
import { type WsTarget, WsConnection } from './drivers/ws.ts';
import { processMemoryBytes } from './process-io.ts';
import type { OwnCluster, SuiteContext, SuiteOutcome } from './suite.ts';

const ROWS = 1_000_000;
const COUNTED = `WITH RECURSIVE g(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM g WHERE i < ${ROWS}) SELECT i`;
/** A single response is limited to 64 MiB. */
const NARROW = `${COUNTED} FROM g`;
const WIDE = `${COUNTED}, 'name of ' || i, i * 0.5, 'some more text that makes the row longer' FROM g`;
const MAX_GROWTH_MIB = 200;
const SAMPLE_MS = 20;
/** A new process keeps growing for a while, even without load. */
const REST_MS = 2_000;

interface Way {
  readonly name: string;
  /** Resolves to the number of bytes received. */
  read(target: WsTarget): Promise<number>;
}

const WAYS: readonly Way[] = [
  {
    name: 'HTTP, single response',
    read: (target) => post(target, 'v3/pipeline', { requests: [{ type: 'execute', stmt: { sql: NARROW } }] }),
  },
  {
    name: 'HTTP, cursor',
    read: (target) => post(target, 'v3/cursor', { batch: { steps: [{ stmt: { sql: WIDE } }] } }),
  },
  {
    name: 'WebSocket, single response',
    read: (target) =>
      overWebSocket(target, async (connection) => {
        await connection.request(JSON.stringify({ type: 'execute', stream_id: 1, stmt: { sql: NARROW } }));
      }),
  },
  { name: 'WebSocket, cursor (as the shell reads)', read: (target) => overWebSocket(target, readCursor) },
];

export async function measureLargeResults(
  context: SuiteContext,
  own: OwnCluster,
  target: WsTarget,
): Promise<SuiteOutcome> {
  const found: { readonly way: string; readonly idleMib: number; readonly growthMib: number }[] = [];
  for (const { name, read } of WAYS) {
    await own.restartCompute();
    await overWebSocket(target, async (connection) => void (await connection.execute('SELECT 1')));
    await sleep(REST_MS);
    const memory = (): number => (processMemoryBytes(own.pid('compute')) ?? Number.NaN) / MIB;
    const idleMib = memory();
    let peakMib = idleMib;
    const timer = setInterval(() => {
      peakMib = Math.max(peakMib, memory());
    }, SAMPLE_MS);
    try {
      const bytes = await read(target);
      if (bytes < ROWS) throw new TidemarkError('INTERNAL', `${name}: only ${bytes} bytes were received`);
    } finally {
      clearInterval(timer);
    }
    found.push({ way: name, idleMib, growthMib: peakMib - idleMib });
    context.say(
      `A million rows, ${name}: ${idleMib.toFixed(0)} MiB when idle, and ${(peakMib - idleMib).toFixed(0)} MiB more at the peak`,
    );
  }
  const most = Math.max(...found.map(({ growthMib }) => growthMib));
  return {
    tables: [
      {
        title: 'Memory of the compute node for a million rows, MiB',
        head: ['', 'idle', 'growth'],
        rows: found.map(({ way, idleMib, growthMib }) => [way, idleMib.toFixed(0), growthMib.toFixed(0)]),
      },
    ],
    targets: [
      {
        name: 'growth of compute node memory for a million rows',
        wanted: MAX_GROWTH_MIB,
        is: 'at-most',
        unit: 'MiB',
        found: Number.isNaN(most) ? null : most,
      },
    ],
    results: { largeResults: found },
  };
}

function post({ httpOrigin, volume, authToken }: WsTarget, path: string, body: object): Promise<number> {
  const authorization = authToken === null ? {} : { authorization: `Bearer ${authToken}` };
  return new Promise((resolve, reject) => {
    const request = httpRequest(
      `${httpOrigin}/${volume}/${path}`,
      { method: 'POST', headers: { 'content-type': 'application/json', ...authorization } },
      (response) => {
        let bytes = 0;
        response.on('data', (chunk: Buffer) => {
          bytes += chunk.length;
        });
        response.on('error', reject);
        response.on('end', () => resolve(bytes));
      },
    );
    request.on('error', reject);
    request.end(JSON.stringify(body));
  });
}

async function overWebSocket(
  target: WsTarget,
  use: (connection: WsConnection) => Promise<void>,
): Promise<number> {
  const connection = await WsConnection.open(target);
  try {
    await use(connection);
    return connection.bytesReceived;
  } finally {
    connection.close();
  }
}

async function readCursor(connection: WsConnection): Promise<void> {
  const batch = { steps: [{ stmt: { sql: WIDE } }] };
  await connection.request(JSON.stringify({ type: 'open_cursor', stream_id: 1, cursor_id: 1, batch }));
  const fetch = JSON.stringify({ type: 'fetch_cursor', cursor_id: 1, max_count: 1_000 });
  while (!(await connection.request(fetch)).includes('"done":true')) {
    // The rows are discarded.
  }
}
