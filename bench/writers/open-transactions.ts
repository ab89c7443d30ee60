/** Measures how much the compute node grows while many concurrent transactions are open. */
import { TidemarkError } from '../../src/base/errors.ts';
import { MIB } from '../../src/base/limits.ts';
import { WsConnection, type WsTarget } from '../drivers/ws.ts';
import { processMemoryBytes, untilAtRest } from '../process-io.ts';
import { metric } from '../report.ts';
import type { SuiteContext, SuiteOutcome } from '../suite.ts';
import { argJson, WsClient } from '../ways/ws.ts';
import { fillTable, PAYLOAD_CHARS, payload } from '../workloads/rows.ts';

const TABLE = 'bench_open';
const TRANSACTIONS = 1_000;
const ROWS_EACH = 10;
/** How many clients send requests at the same time. */
const GROUP = 20;
/** Marks an updated row. No payload contains it. */
const MARK = '!';
const MAX_GROWTH_MIB = 128;

/** The compute node must be new, because memory that an earlier load left behind would hide some growth. */
export async function measureOpenTransactions(
  context: SuiteContext,
  target: WsTarget,
  computePid: number,
): Promise<SuiteOutcome> {
  const memoryMib = (): number => (processMemoryBytes(computePid) ?? Number.NaN) / MIB;
  const connect = async (): Promise<WsClient> => new WsClient(await WsConnection.open(target));
  const setup = await connect();
  const clients: WsClient[] = [];
  try {
    context.say(`Opening ${metric(TRANSACTIONS)} concurrent transactions…`);
    await fillTable(setup, TABLE, TRANSACTIONS * ROWS_EACH);
    await untilAtRest([computePid]);
    const idleMib = memoryMib();
    let peakMib = idleMib;
    await inGroups(async (index) => {
      const client = await connect();
      clients.push(client);
      await beginAndUpdate(client, index);
      if (index % GROUP === 0) peakMib = Math.max(peakMib, memoryMib());
    });
    peakMib = Math.max(peakMib, memoryMib());
    // These checks show that every transaction was still open, and held its changes.
    await requireUpdatedRows(setup, 0);
    await inGroups(async (index) => void (await clients[index]!.connection.execute('COMMIT')));
    await requireUpdatedRows(setup, TRANSACTIONS * ROWS_EACH);
    return outcomeOf(idleMib, peakMib - idleMib);
  } finally {
    for (const client of [setup, ...clients]) client.close();
  }
}

async function inGroups(step: (index: number) => Promise<void>): Promise<void> {
  for (let first = 0; first < TRANSACTIONS; first += GROUP)
    await Promise.all(Array.from({ length: GROUP }, (_, i) => step(first + i)));
}

/**
 * Each row is on a different page, and no two transactions share a row. The statements go in one request, so
 * that all transactions are open before the first one reaches its idle timeout.
 */
async function beginAndUpdate({ connection }: WsClient, index: number): Promise<void> {
  const updates = Array.from({ length: ROWS_EACH }, (_, row) => {
    const args = [`${MARK}${payload(PAYLOAD_CHARS - MARK.length)}`, 1 + index + row * TRANSACTIONS];
    return `{"stmt":{"sql":"UPDATE ${TABLE} SET v = ? WHERE id = ?","args":[${args.map(argJson).join(',')}]}}`;
  });
  const steps = ['{"stmt":{"sql":"BEGIN CONCURRENT"}}', ...updates].join(',');
  await connection.request(`{"type":"batch","stream_id":1,"batch":{"steps":[${steps}]}}`);
}

async function requireUpdatedRows(client: WsClient, expected: number): Promise<void> {
  const rows = await client.query(`SELECT count(*) FROM ${TABLE} WHERE v LIKE '${MARK}%'`, []);
  const found = Number(rows[0]![0]);
  if (found !== expected)
    throw new TidemarkError('CORRUPT', `${found} updated rows are visible instead of ${expected}`);
}

function outcomeOf(idleMib: number, growthMib: number): SuiteOutcome {
  const what = `${metric(TRANSACTIONS)} open concurrent transactions of ${ROWS_EACH} rows`;
  return {
    tables: [
      {
        title: `Memory of the compute node for ${what}, MiB`,
        head: ['', 'idle', 'growth'],
        rows: [['Tidemark, WebSocket', idleMib.toFixed(0), growthMib.toFixed(0)]],
        note: 'The growth includes one connection per transaction.',
      },
    ],
    targets: [
      {
        name: `growth of compute node memory for ${what}`,
        wanted: MAX_GROWTH_MIB,
        is: 'at-most',
        unit: 'MiB',
        found: Number.isNaN(growthMib) ? null : growthMib,
      },
    ],
    results: { openTransactions: { idleMib, growthMib } },
  };
}
