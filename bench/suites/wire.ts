/**
 * Measures the I/O of one commit: bytes and messages from the compute node to the six storage nodes, and
 * bytes on their disks. It also computes what a page-shipping system would send for the same commits, with a
 * small table whose pages keep changing in memory, and with a table that is large relative to the changes.
 *
 * That system's traffic depends on its checkpoint interval, so the suite reports a range of intervals. The
 * target uses one checkpoint per second and the large table. With minutes between checkpoints and a small
 * table, few pages are shipped, and the remaining logs are about twice Tidemark's bytes.
 */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { AdminDriver } from '../drivers/admin.ts';
import { WsConnection, type WsTarget } from '../drivers/ws.ts';
import { metric } from '../report.ts';
import { ownCluster } from '../own-cluster.ts';
import type { Suite, SuiteContext, SuiteOutcome } from '../suite.ts';
import { WsClient } from '../ways/ws.ts';
import { type ComparedTable, comparison } from '../wire/comparison.ts';
import { type Counted, count, type Measured, type Spent } from '../wire/count.ts';
import { writeDatabaseFile } from '../workloads/database-file.ts';
import { updates } from '../workloads/update.ts';

const TABLE = 'bench_wire';
const ROWS = 10_000;
const LARGE_VOLUME = 'wire-large';
/** These numbers of leaf pages make 27 and 205 MB, which fit in the compute node's cache. */
const QUICK_LARGE_LEAVES = 6_500;
const FULL_LARGE_LEAVES = 50_000;

export const wire: Suite = {
  name: 'wire',
  run: async (context) => {
    const { own, target } = await ownCluster(context, 'this suite reads the I/O counters of local processes');
    const admin = new AdminDriver(target);
    context.closeLater(() => admin.close());
    const measured = { own, admin, target, load: context.load };
    const workload = updates(TABLE, ROWS);
    const setup = new WsClient(await WsConnection.open(target));
    await workload.prepare(setup);
    setup.close();
    const counted: Counted[] = [];
    for (const clients of context.load.clients ?? (context.isQuick ? [64] : [1, 8, 64])) {
      context.say(`${clients} clients…`);
      counted.push(await count(measured, workload, clients));
    }
    context.found(costs(counted));
    const small = counted.at(-1)!;
    return comparison([
      { name: `${ROWS.toLocaleString('en')} rows`, leaves: await readLeaves(target), counted: small },
      await countLarge(context, measured, small.clients),
    ]);
  },
};

function costs(counted: readonly Counted[]): SuiteOutcome {
  const spent = counted.map(({ log: _, binaryLogBytes: __, ...one }): Spent => one);
  const per = ({ commits }: Spent, amount: number): number => amount / commits;
  const at64 = spent.find(({ clients }) => clients === 64);
  return {
    tables: [
      {
        title: 'Per one-row update of 100 bytes',
        head: ['clients', 'bytes to six nodes', 'messages to six nodes', 'bytes on six disks'],
        rows: spent.map((one) => [
          String(one.clients),
          metric(per(one, one.networkBytes)),
          per(one, one.messages).toFixed(2),
          metric(per(one, one.diskBytes)),
        ]),
        note: 'Network figures include heartbeats and framing. Disk figures include the journal, the store and background coalescing.',
      },
    ],
    targets: [
      {
        name: 'bytes to all six nodes per update at 64 clients',
        wanted: 1_000,
        is: 'at-most',
        unit: 'B',
        found: at64 === undefined ? null : per(at64, at64.networkBytes),
      },
      {
        name: 'messages to all six nodes per update at 64 clients',
        wanted: 0.5,
        is: 'at-most',
        unit: '',
        found: at64 === undefined ? null : per(at64, at64.messages),
      },
    ],
    results: { updates: spent },
  };
}

async function countLarge(
  context: SuiteContext,
  measured: Measured,
  clients: number,
): Promise<ComparedTable> {
  const file = join(context.scratch, 'large.sqlite');
  const { rows, sizeBytes } = await writeDatabaseFile(
    file,
    TABLE,
    context.isQuick ? QUICK_LARGE_LEAVES : FULL_LARGE_LEAVES,
  );
  const size = `${Math.round(sizeBytes / 1e6)} MB`;
  context.say(`Importing ${size}…`);
  await measured.admin.importFile(LARGE_VOLUME, file);
  rmSync(file);
  await measured.admin.settled();
  const target = { ...measured.target, volume: LARGE_VOLUME };
  // This also fills the cache. Otherwise reads from storage would count against Tidemark only.
  const leaves = await readLeaves(target);
  context.say(`${clients} clients, a table of ${size}…`);
  const counted = await count({ ...measured, target }, updates(TABLE, rows), clients);
  return { name: `${rows.toLocaleString('en')} rows`, leaves, counted };
}

/** Reads the whole table, and returns its number of leaf pages. */
async function readLeaves(target: WsTarget): Promise<number> {
  const connection = await WsConnection.open(target);
  const [row] = await connection.execute(
    `SELECT count(*) FROM dbstat WHERE name = '${TABLE}' AND pagetype = 'leaf'`,
  );
  connection.close();
  return Number(row![0]!.value);
}
