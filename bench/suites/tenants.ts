/**
 * Measures whether a cluster's costs follow its work rather than its number of volumes. A first cluster gets the chores
 * and disturbances of 1,000 customers. A second grows from one volume to 10,000, and is compared with itself and with
 * PostgreSQL. --quick has 200 and 1,000. Only --quick and --full include the repairs, which take longest.
 * The parts `idle` and `capacity` (in tenants/) run only by their own names.
 */
import { MIB } from '../../src/base/limits.ts';
import { timeRestart } from '../large/restart.ts';
import { request } from '../many-volumes.ts';
import type { Suite, SuiteContext, SuiteOutcome } from '../suite.ts';
import { atMost, ratio } from '../target.ts';
import { AT_ONCE, choresOutcome, measureChores, selectFrom, timeMigration } from '../tenants/chores.ts';
import {
  type IdleCost,
  idleCost,
  managementCosts,
  type NamedTimes,
  responseTimes,
} from '../tenants/costs.ts';
import { besideNuisances, killOwner } from '../tenants/disturbances.ts';
import { measureFirstLists, measureLists } from '../tenants/lists.ts';
import { repairs } from '../tenants/repairs.ts';
import { measureShares } from '../tenants/shares.ts';
import { BUSY, measureSpread, useAll } from '../tenants/spread.ts';
import { startTenantCluster, type TenantCluster, withTenantCluster } from '../tenants/tenant-cluster.ts';
import { measureWakes } from '../tenants/wakes.ts';

/** A full measurement of idling is as long as the longest interval between sweeps. */
const FULL = { customers: BUSY, volumes: 10_000, idleMs: 60_000 };
const QUICK = { customers: AT_ONCE.ours, volumes: BUSY, idleMs: 15_000 };
const OPEN_VOLUMES = 60;

export const tenants: Suite = {
  name: 'tenants',
  run: async (context) => {
    await measureCustomers(context);
    context.found(await measureShares(context));
    const cluster = await startTenantCluster(context, { computeNodes: 2 });
    await measureGrowth(context, cluster);
    const spread = await measureSpread(context, cluster);
    if (context.shortLoad !== null) return spread;
    context.found(spread);
    return repairs(context, cluster);
  },
};

async function measureCustomers(context: SuiteContext): Promise<void> {
  const { customers } = context.isQuick ? QUICK : FULL;
  const theirs =
    context.beside === null
      ? null
      : await withTenantCluster(context, { computeNodes: 2, release: context.beside }, (old) =>
          measureChores(old, customers, AT_ONCE.theirs),
        );
  await withTenantCluster(context, { computeNodes: 2 }, async (cluster) => {
    const ours = await measureChores(cluster, customers, AT_ONCE.ours);
    // The command has closed the volumes that it opened.
    await selectFrom(cluster, customers);
    const migrateAgainSeconds = await timeMigration(cluster, 2);
    context.found(choresOutcome(customers, { ...ours, migrateAgainSeconds }, theirs));
    context.found(await besideNuisances(cluster));
    context.found(await killOwner(cluster));
  });
}

async function measureGrowth(context: SuiteContext, cluster: TenantCluster): Promise<void> {
  const { volumes, idleMs } = context.isQuick ? QUICK : FULL;
  const idling = (what: string): Promise<IdleCost> => {
    context.say(`Idling with ${what}…`);
    return idleCost(cluster, idleMs);
  };
  await request(cluster.target, 'CREATE TABLE notes (id INTEGER PRIMARY KEY)');
  // A new process idles at a higher cost, until V8 has compiled its code.
  await responseTimes(cluster);
  const one = await idling('one volume');
  const open = await withOpenVolumes(cluster, () => idling(`${OPEN_VOLUMES} open volumes`));
  await cluster.growTo(10);
  const fewResponses = await responseTimes(cluster);
  await cluster.growTo(100);
  const hundred = await idling('100 volumes');
  const fewCosts = await managementCosts(cluster);
  await cluster.growTo(BUSY);
  await useAll(context, cluster);
  context.found(memoryOutcome(cluster, 500));

  await cluster.growTo(volumes);
  const many = await idling(`${volumes} volumes`);
  context.found(idleOutcome(volumes, { one, open, hundred, many }));
  context.found(await measureWakes(cluster));
  context.found(compared('response time', 2, [10, fewResponses], [volumes, await responseTimes(cluster)]));
  context.found(compared('CPU time', 1.5, [100, fewCosts], [volumes, await managementCosts(cluster)]));
  context.found(await measureLists(cluster, volumes));

  context.say('Restarting a storage node…');
  const startSeconds = (await timeRestart(cluster.own, cluster.own.nodes[1]!)) / 1_000;
  const start = atMost(
    `a storage node's start to its first vote, with ${volumes} volumes`,
    10,
    's',
    startSeconds,
  );
  context.found({ tables: [], targets: [start], results: { startSeconds } });
  if (volumes > BUSY) {
    await useAll(context, cluster);
    context.found(memoryOutcome(cluster, 1_536));
  }
  context.say('Restarting a compute node…');
  context.found(await measureFirstLists(cluster, volumes));
}

function memoryOutcome({ size, memoryBytes }: TenantCluster, mostMib: number): SuiteOutcome {
  const target = atMost(
    `a compute node's memory with ${size} busy volumes`,
    mostMib,
    'MiB',
    memoryBytes / MIB,
  );
  return { tables: [], targets: [target], results: { [`memoryBytes${size}`]: memoryBytes } };
}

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
          row(String(OPEN_VOLUMES), open),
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
