/**
 * Rebuilds a table in a blue/green deployment, and in place for comparison, while a client writes at each of two
 * compute nodes. While green follows, it also measures the cost to writers, and green's lag.
 */
import type { Comparison } from '../../../compute-node/features/deploy/api.ts';
import type { WsTarget } from '../../drivers/ws.ts';
import { importTable, TABLE } from '../../imported-table.ts';
import { COMMITS_PER_SECOND, measureLag, polling } from '../../lag.ts';
import { LIKE_UP, ownCluster } from '../../own-cluster.ts';
import { comparePairs } from '../../pairs.ts';
import { Pauses } from '../../pauses.ts';
import type { Suite } from '../../suite.ts';
import { atLeast, atMost } from '../../target.ts';
import { wsWay } from '../../ways/ws.ts';
import { updates } from '../../workloads/update.ts';
import { workloadContender } from '../../workloads/workload.ts';

const FULL = { megabytes: 100, switches: 50 };
const QUICK = { megabytes: 10, switches: 5 };
const CLIENTS = 64;
/** The follow loop rests for up to two seconds, so a turn that began sooner would miss some of its work. */
const WARM_UP_MS = 3_000;
const POLL_MS = 20;
const SWITCH = 'pause in a switch or rollback';
const LAG = `lag at ${COMMITS_PER_SECOND} commits/s`;

/** Adds a constraint and a computed column, for which SQLite must copy every row. */
const REBUILD = [
  "CREATE TABLE rebuilt (id INTEGER PRIMARY KEY, v TEXT NOT NULL CHECK (v <> ''), size INTEGER NOT NULL DEFAULT 0)",
  `INSERT INTO rebuilt SELECT id, v, length(v) FROM ${TABLE}`,
  `DROP TABLE ${TABLE}`,
  `ALTER TABLE rebuilt RENAME TO ${TABLE}`,
].map((sql) => ({ sql, args: [] }));
const MAPS = { [TABLE]: `SELECT *, length(v) AS size FROM ${TABLE}` };

export const deploy: Suite = {
  name: 'deploy',
  about:
    "the rebuild of a table in a blue/green deployment: its pauses, its cost to writers, and green's lag",
  takes: ['megabytes'],
  run: async (context) => {
    const why = 'this suite needs two compute nodes of its own';
    const { own, target, admin } = await ownCluster(context, why, { ...LIKE_UP, computeNodes: 2 });
    const form = context.isQuick ? QUICK : FULL;
    const megabytes = context.megabytes ?? form.megabytes;
    const [green, alone] = [
      { ...target, volume: 'main-green' },
      { ...target, volume: 'alone' },
    ];
    const { rows } = await importTable(context, target, megabytes);
    await importTable(context, alone, megabytes);
    const command = <T>(path: string, body = {}): Promise<T> =>
      admin.last(`/-/deployments/main${path}`, body);
    const everywhere = (volume: WsTarget): WsTarget[] =>
      own.computeUrls.map((httpOrigin) => ({ ...volume, httpOrigin }));
    const pauses = new Pauses();
    const step = (name: string, volume: WsTarget, work: () => Promise<unknown>): Promise<void> => {
      context.say(`${name}…`);
      return pauses.during(`pause in ${name}`, everywhere(volume), () => pauses.time(name, work));
    };

    await step('create, migrate and follow', target, async () => {
      await command('');
      await rebuild(green);
      await command('/follow', { maps: MAPS });
    });
    await admin.settled();
    await measureLag(context, pauses, LAG, wsWay(target), polling(wsWay(green).connect, POLL_MS));
    context.say('Measuring the cost to writers…');
    const updating = (volume: WsTarget) => workloadContender(updates(TABLE, rows), wsWay(volume));
    const turn = { warmUpMs: WARM_UP_MS, durationMs: context.load.durationMs };
    const { share } = await comparePairs(
      { off: updating(alone), on: updating(target) },
      { clients: CLIENTS, turn, warmUpPairs: 1, pairs: context.load.rounds },
    );
    await step('verify', target, async () => {
      const { hasPassed, problems } = await command<Comparison>('/verify');
      if (!hasPassed) throw new Error(`green differs: ${problems[0]?.message}`);
    });
    for (let left = form.switches; left > 0; left -= 1) {
      context.say(`${left} switches left…`);
      for (const path of ['/switch', '/rollback'])
        await pauses.during(SWITCH, everywhere(target), () => command(path));
    }
    const { failures } = pauses;
    await step('the rebuild in place', alone, () => rebuild(alone));
    return pauses.outcome(`Rebuilding a table of ${megabytes} MB`, [
      atMost(`${SWITCH}, p99`, 500, 'ms', pauses.p99Ms(SWITCH)),
      atMost('failed statements during the deployment', 0, '', failures),
      atLeast("blue's commit rate while green follows, relative to none", 0.7, '×', share),
      atMost(`${LAG}, p99`, 1_000, 'ms', pauses.p99Ms(LAG)),
    ]);
  },
};

async function rebuild(volume: WsTarget): Promise<void> {
  const client = await wsWay(volume).connect();
  await client.batch(REBUILD, 'write').finally(() => client.close());
}
