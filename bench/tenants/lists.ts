/** Measures one page of each list that grows with the number of volumes, and the requests of the console's first screen. */
import { COMPUTE_NAMES, untilBothRespond } from '../compute-pair.ts';
import { AdminDriver } from '../drivers/admin.ts';
import type { SuiteOutcome } from '../suite.ts';
import { atMost } from '../target.ts';
import { medianMs } from './costs.ts';
import type { TenantCluster } from './tenant-cluster.ts';

const PROBES = 5;
const TARGET_MS = 1_000;
const FIRST_PAGE = 'volumes?limit=100';
const PAGES = [
  FIRST_PAGE,
  'volumes?order=size',
  'volumes?order=last-use',
  'volumes?order=usage&pattern=tenant-*&purpose=user',
  'usage?limit=100',
  'turso/v1/organizations/any/databases',
  'tree?limit=100',
  'topology?limit=100',
  'global?limit=100',
  'status?limit=100',
  'status?attention=true',
];
const BACKUP_PAGES = ['backup?limit=100', 'backups?limit=100'];
const FIRST_SCREEN = "the requests of the console's first screen";
/** The compute node that is the primary of no customer's volume. */
const SECOND = 1;

type ListTimes = readonly (readonly [name: string, ms: number])[];

/** Each figure is the median at the slower of the two compute nodes. */
export async function measureLists(cluster: TenantCluster, volumes: number): Promise<SuiteOutcome> {
  const { backup } = await cluster.admin.json<{ backup: unknown }>('GET', '/-/status?limit=1');
  const slowerMs = async (request: (node: number) => Promise<unknown>): Promise<number> =>
    Math.max(await medianMs(PROBES, () => request(0)), await medianMs(PROBES, () => request(SECOND)));
  const times: [string, number][] = [];
  for (const path of backup === null ? PAGES : [...PAGES, ...BACKUP_PAGES])
    times.push([`/-/${path}`, await slowerMs((node) => get(cluster, node, [path]))]);
  times.push([FIRST_SCREEN, await slowerMs((node) => firstScreen(cluster, node))]);
  return outcomeOf('lists', volumes, times, backup === null ? 'This cluster has no backups to list.' : null);
}

/** Restarts the second compute node before each request, so that it has yet to load the listing. */
export async function measureFirstLists(cluster: TenantCluster, volumes: number): Promise<SuiteOutcome> {
  const { own } = cluster;
  const afterStartMs = async (request: () => Promise<unknown>): Promise<number> => {
    process.kill(own.pid(COMPUTE_NAMES[SECOND]), 'SIGKILL');
    await untilBothRespond(own);
    const startMs = performance.now();
    await request();
    return performance.now() - startMs;
  };
  const times: ListTimes = [
    [`/-/${FIRST_PAGE} after a start`, await afterStartMs(() => get(cluster, SECOND, [FIRST_PAGE]))],
    [`${FIRST_SCREEN} after a start`, await afterStartMs(() => firstScreen(cluster, SECOND))],
  ];
  return outcomeOf('firstLists', volumes, times, 'The compute node has only just become ready.');
}

async function firstScreen(cluster: TenantCluster, node: number): Promise<void> {
  const { volume } = cluster.target;
  await get(cluster, node, [
    'me',
    'tree?sizes=false',
    `tree?sizes=false&pattern=${volume}`,
    `pulse?volume=${volume}`,
  ]);
  await cluster.client(volume, node).run('SELECT * FROM sqlite_schema', []);
}

async function get({ own, target }: TenantCluster, node: number, paths: readonly string[]): Promise<void> {
  const admin = new AdminDriver({ ...target, httpOrigin: own.computeUrls[node]! });
  try {
    for (const path of paths) await admin.json('GET', `/-/${path}`);
  } finally {
    admin.close();
  }
}

function outcomeOf(key: string, volumes: number, times: ListTimes, note: string | null): SuiteOutcome {
  return {
    tables: [
      {
        title: `Lists of ${volumes} volumes`,
        head: ['', 'milliseconds'],
        rows: times.map(([name, ms]) => [name, ms.toFixed(1)]),
        ...(note !== null && { note }),
      },
    ],
    targets: times.map(([name, ms]) => atMost(`${name}, with ${volumes} volumes`, TARGET_MS, 'ms', ms)),
    results: { [key]: Object.fromEntries(times) },
  };
}
