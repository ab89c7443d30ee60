/**
 * Measures reads that the memory cache cannot serve: a scan right after a restart of the compute node, reports on a
 * large volume, and one-row statements on data that exceeds the cache. --cases chooses among them.
 */
import { TidemarkError } from '../../src/base/errors.ts';
import { chooseByName } from '../cases.ts';
import { WsConnection } from '../drivers/ws.ts';
import { median } from '../contest.ts';
import { ownCluster } from '../own-cluster.ts';
import { compareReleases } from '../releases.ts';
import { measureBeyondCache, STATEMENT_CASES } from '../scan/beyond-cache.ts';
import { measureQueries } from '../scan/queries.ts';
import type { Suite, SuiteContext, SuiteOutcome } from '../suite.ts';
import { WsClient } from '../ways/ws.ts';
import { fillTable } from '../workloads/rows.ts';

const TABLE = 'bench_scan';
const ROW_CHARS = 1_000;
const QUICK_ROWS = 50_000;
const FULL_ROWS = 200_000;
const CASES = ['cold', 'reports', ...STATEMENT_CASES].map((name) => ({ name }));

interface ScanRound {
  readonly coldSeconds: number;
  readonly warmSeconds: number;
}

export const scan: Suite = {
  name: 'scan',
  run: async (context) => {
    const chosen = chooseByName(CASES, context.cases).map(({ name }) => name);
    if (chosen.includes('cold')) context.found(await measureScan(context));
    if (chosen.includes('reports')) context.found(await measureQueries(context));
    const statementCases = STATEMENT_CASES.filter((name) => chosen.includes(name));
    if (statementCases.length > 0) await measureBeyondCache(context, statementCases);
    if (context.beside !== null) {
      const { table, targets, results } = await compareReleases(context, context.beside);
      context.found({ tables: [table], targets, results: { releases: results } });
    }
    return { tables: [], targets: [], results: {} };
  },
};

async function measureScan(context: SuiteContext): Promise<SuiteOutcome> {
  const { target, own } = await ownCluster(context, 'a cold scan needs a compute node that it can restart');
  const rows = context.isQuick ? QUICK_ROWS : FULL_ROWS;
  const megabytes = (rows * ROW_CHARS) / 1_000_000;
  context.say(`Loading ${megabytes} MB…`);
  const loader = new WsClient(await WsConnection.open(target));
  await fillTable(loader, TABLE, rows, ROW_CHARS);
  loader.close();
  const rounds: ScanRound[] = [];
  for (let round = 0; round < context.load.rounds; round++) {
    context.say(`Scan, round ${round + 1} of ${context.load.rounds}…`);
    await own.restartCompute();
    const reader = await WsConnection.open(target);
    rounds.push({
      coldSeconds: await scanOnce(reader, rows),
      warmSeconds: await scanOnce(reader, rows),
    });
    reader.close();
  }
  const cold = megabytes / median(rounds.map(({ coldSeconds }) => coldSeconds));
  const warm = megabytes / median(rounds.map(({ warmSeconds }) => warmSeconds));
  return {
    tables: [
      {
        title: `Scan of ${megabytes} MB, median of ${rounds.length}`,
        head: ['', 'MB/s'],
        rows: [
          ['cold', cold.toFixed(1)],
          ['warm', warm.toFixed(1)],
        ],
      },
    ],
    targets: [{ name: 'cold scan', wanted: 40, is: 'at-least', unit: 'MB/s', found: cold }],
    results: { rounds },
  };
}

/** Returns the duration of the scan in seconds. */
async function scanOnce(connection: WsConnection, rows: number): Promise<number> {
  const startedMs = performance.now();
  const found = Number((await connection.execute(`SELECT sum(length(v)) FROM ${TABLE}`))[0]?.[0]?.value);
  if (found !== rows * ROW_CHARS) {
    throw new TidemarkError('CORRUPT', `the scan saw ${found} bytes, not ${rows * ROW_CHARS}`);
  }
  return (performance.now() - startedMs) / 1_000;
}
