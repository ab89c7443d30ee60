/**
 * Measures whether a cluster's costs follow its work rather than its number of volumes. One cluster with two compute
 * nodes grows from one volume to 10,000 (1,000 with --quick), and is compared with itself.
 */
import { MIB } from '../../src/base/limits.ts';
import { AdminDriver } from '../drivers/admin.ts';
import { timeRestart } from '../large/restart.ts';
import { request } from '../many-volumes.ts';
import { ownCluster } from '../own-cluster.ts';
import type { Suite, SuiteOutcome } from '../suite.ts';
import { atMost, ratio } from '../target.ts';
import {
  type IdleCost,
  idleCost,
  managementCosts,
  type NamedTimes,
  responseTimes,
} from '../tenants/costs.ts';
import { Population } from '../tenants/population.ts';
import { repairs, type TenantCluster } from '../tenants/repairs.ts';

/** A full measurement of idling is as long as the longest interval between sweeps. */
const FULL = { volumes: 10_000, idleMs: 60_000 };
const QUICK = { volumes: 1_000, idleMs: 15_000 };
const OPEN_VOLUMES = 60;

export const tenants: Suite = {
  name: 'tenants',
  run: async (context) => {
    const { volumes, idleMs } = context.isQuick ? QUICK : FULL;
    const { own, target } = await ownCluster(context, 'this suite wipes and replaces storage nodes', {
      isApart: true,
      computeNodes: 2,
      computeArgs: ['--idle-close-ms=0'],
    });
    const admin = new AdminDriver(target);
    context.closeLater(() => admin.close());
    const population = new Population(own.nodes, (text) => context.say(text));
    const cluster = { own, target, admin, population };
    const idling = (what: string): Promise<IdleCost> => {
      context.say(`Idling with ${what}…`);
      return idleCost(own, idleMs);
    };

    await request(target, 'CREATE TABLE notes (id INTEGER PRIMARY KEY)');
    // A new process idles at a higher cost, until V8 has compiled its code.
    await responseTimes(own, target);
    const one = await idling('one volume');
    const open = await withOpenVolumes(cluster, () => idling(`${OPEN_VOLUMES} open volumes`));
    await population.growTo(10);
    const fewResponses = await responseTimes(own, target);
    await population.growTo(100);
    const hundred = await idling('100 volumes');
    const fewCosts = await managementCosts(own, admin);

    await population.growTo(volumes);
    const many = await idling(`${volumes} volumes`);
    context.found(idleOutcome(volumes, { one, open, hundred, many }));
    context.found(
      compared('response time', 2, [10, fewResponses], [volumes, await responseTimes(own, target)]),
    );
    context.found(compared('CPU time', 1.5, [100, fewCosts], [volumes, await managementCosts(own, admin)]));

    context.say('Restarting a storage node…');
    const startSeconds = (await timeRestart(own, own.nodes[1]!)) / 1_000;
    const start = atMost(
      `a storage node's start to its first vote, with ${volumes} volumes`,
      10,
      's',
      startSeconds,
    );
    context.found({ tables: [], targets: [start], results: { startSeconds } });
    return repairs(context, cluster);
  },
};

async function withOpenVolumes<T>({ admin, target }: TenantCluster, measure: () => Promise<T>): Promise<T> {
  const names = Array.from({ length: OPEN_VOLUMES - 1 }, (_, i) => `open-${i}`);
  for (const name of names) {
    await admin.json('POST', '/-/volumes', { name });
    await request({ ...target, volume: name }, 'CREATE TABLE notes (id INTEGER PRIMARY KEY)');
  }
  const result = await measure();
  for (const name of names) await admin.json('DELETE', `/-/volumes/${name}?force=true`);
  return result;
}

function idleOutcome(
  volumes: number,
  idle: Readonly<Record<'one' | 'open' | 'hundred' | 'many', IdleCost>>,
): SuiteOutcome {
  const { one, open, hundred, many } = idle;
  const row = (name: string, cost: IdleCost): readonly string[] => [
    name,
    cost.percent.toFixed(1),
    cost.callsPerSecond.toFixed(1),
    (cost.storageNodeBytes / MIB).toFixed(0),
    (cost.computeNodeBytes / MIB).toFixed(0),
  ];
  return {
    tables: [
      {
        title: 'An idle cluster',
        head: [
          'volumes',
          '% of a core',
          'calls/s to a storage node',
          'storage node, MiB',
          'compute node, MiB',
        ],
        rows: [
          row('1', one),
          row(`${OPEN_VOLUMES}, all open`, open),
          row('100', hundred),
          row(String(volumes), many),
        ],
      },
    ],
    targets: [
      atMost(
        `idle CPU with ${OPEN_VOLUMES} open volumes, relative to one`,
        1.2,
        '×',
        ratio(open.percent, one.percent),
      ),
      atMost(`idle CPU with ${volumes} volumes, relative to one`, 2, '×', ratio(many.percent, one.percent)),
      // A measurement may catch one round more or less of each timer.
      atMost(
        `idle calls with ${volumes} volumes, relative to 100`,
        1.05,
        '×',
        ratio(many.callsPerSecond, hundred.callsPerSecond),
      ),
    ],
    results: { idle },
  };
}

type TimesAt = readonly [volumes: number, times: NamedTimes];

function compared(
  what: string,
  wanted: number,
  [few, before]: TimesAt,
  [many, after]: TimesAt,
): SuiteOutcome {
  const names = Object.keys(before);
  return {
    tables: [
      {
        title: `Milliseconds of ${what}`,
        head: ['', `${few} volumes`, `${many} volumes`],
        rows: names.map((name) => [name, before[name]!.toFixed(1), after[name]!.toFixed(1)]),
      },
    ],
    targets: names.map((name) =>
      atMost(
        `${name}: ${what} with ${many} volumes, relative to ${few}`,
        wanted,
        '×',
        ratio(after[name], before[name]),
      ),
    ),
    results: { [what]: { [few]: before, [many]: after } },
  };
}
