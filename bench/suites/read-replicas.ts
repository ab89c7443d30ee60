/** Measures a read replica: how stale its reads are under write load, and what it costs the primary. */
import type { WsTarget } from '../drivers/ws.ts';
import { TABLE } from '../imported-table.ts';
import { COMMITS_PER_SECOND, measureLag, polling } from '../lag.ts';
import { LIKE_UP, ownCluster } from '../own-cluster.ts';
import { comparePairs } from '../pairs.ts';
import { postgresWay } from '../peers/postgres.ts';
import type { Suite } from '../suite.ts';
import { atLeast, atMost } from '../target.ts';
import { Timings } from '../timings.ts';
import { wsWay } from '../ways/ws.ts';
import { updates } from '../workloads/update.ts';
import { prepareWorkload, workloadContender } from '../workloads/workload.ts';

const UPDATES = updates(TABLE, 1_000);
const WRITERS = 16;
const POLL_MS = 1;
const READS_AFTER_WRITES = 200;
/** A difference of a few per cent shows only over many turns. */
const PAIRS_PER_ROUND = 3;
const LAG = `lag at ${COMMITS_PER_SECOND} commits/s`;
const READS = ['strong read after a write at the primary', 'the same read again'] as const;

export const readReplicas: Suite = {
  name: 'read-replicas',
  about: 'the lag of a read replica and its cost to the primary, compared with a PostgreSQL standby',
  run: async (context) => {
    const why = 'this suite cannot choose the primary in a cluster at --url';
    const { own, target, admin } = await ownCluster(context, why, { ...LIKE_UP, computeNodes: 2 });
    // A read replica stays attached, so the comparison uses a volume that never had one. Both volumes are
    // created through this node, which makes it their primary.
    const [followed, alone] = [
      wsWay({ ...target, volume: 'followed' }),
      wsWay({ ...target, volume: 'alone' }),
    ];
    for (const name of ['followed', 'alone']) await admin.json('POST', '/-/volumes', { name });
    for (const way of [followed, alone]) await prepareWorkload(UPDATES, way);
    const replica: WsTarget = { ...target, httpOrigin: own.computeUrls[1]!, volume: 'followed~read' };
    const [writer, reader] = [await followed.connect(), await wsWay(replica).connect()];
    for (const client of [writer, reader]) context.closeLater(() => client.close());
    const timings = new Timings();
    for (let i = 0; i < READS_AFTER_WRITES; i += 1) {
      await writer.run(`UPDATE ${TABLE} SET v = ? WHERE id = 1`, [String(i)]);
      for (const step of READS)
        await timings.time(step, () => reader.run(`SELECT v FROM ${TABLE} WHERE id = 1`, []));
    }
    context.say('Measuring the cost to the primary…');
    const pairs = PAIRS_PER_ROUND * context.load.rounds;
    const { share } = await comparePairs(
      { off: workloadContender(UPDATES, alone), on: workloadContender(UPDATES, followed) },
      { clients: WRITERS, turn: context.load, warmUpPairs: pairs, pairs },
    );
    const nearby = wsWay({ ...replica, query: 'tidemark-consistency=snapshot' });
    await measureLag(context, timings, LAG, followed, polling(nearby.connect, POLL_MS));
    const postgres = context.peers === 'none' ? null : await postgresWay(context);
    if (postgres !== null) {
      await prepareWorkload(UPDATES, postgres);
      const standby = polling(postgres.connectToStandby, POLL_MS);
      await measureLag(context, timings, `${LAG} of a PostgreSQL standby`, postgres, standby);
    }
    const [afterWriteMs = 0, againMs = 0] = READS.map((step) => timings.medianMs(step));
    return timings.outcome('Reads at a read replica', [
      atMost(`${LAG}, p50`, 2, 'ms', timings.medianMs(LAG)),
      atMost(`${LAG}, p99`, 20, 'ms', timings.p99Ms(LAG)),
      atLeast('commits with a read replica, relative to without', 0.95, '×', share),
      atMost('a read after a write, relative to a repeated one', 3, '×', afterWriteMs / againMs),
    ]);
  },
};
