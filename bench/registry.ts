/**
 * Lists all suites in the order in which they run. Each is loaded on demand, so that a dependency that one
 * suite lacks does not affect the others.
 */
import { TidemarkError } from '../src/base/errors.ts';
import type { Suite } from './suite.ts';

const LOADERS: Readonly<Record<string, () => Promise<Suite>>> = {
  micro: async () => (await import('./suites/micro.ts')).micro,
  quorum: async () => (await import('./suites/quorum.ts')).quorum,
  zones: async () => (await import('./suites/zones.ts')).zones,
  wire: async () => (await import('./suites/wire.ts')).wire,
  faults: async () => (await import('./suites/faults.ts')).faults,
  latency: async () => (await import('./suites/latency.ts')).latency,
  writers: async () => (await import('./suites/writers.ts')).writers,
  select: async () => (await import('./suites/select.ts')).select,
  readers: async () => (await import('./suites/readers.ts')).readers,
  growth: async () => (await import('./suites/growth.ts')).growth,
  coalescing: async () => (await import('./suites/coalescing.ts')).coalescing,
  scan: async () => (await import('./suites/scan.ts')).scan,
  analytics: async () => (await import('./suites/analytics.ts')).analytics,
  vectors: async () => (await import('./suites/vectors.ts')).vectors,
  sysbench: async () => (await import('./suites/sysbench.ts')).sysbench,
  sustained: async () => (await import('./suites/sustained.ts')).sustained,
  ycsb: async () => (await import('./suites/ycsb.ts')).ycsb,
  tpcb: async () => (await import('./suites/tpcb.ts')).tpcb,
  tpcc: async () => (await import('./suites/tpcc.ts')).tpcc,
  hotrow: async () => (await import('./suites/connections.ts')).hotrow,
  connections: async () => (await import('./suites/connections.ts')).connections,
  load: async () => (await import('./suites/load.ts')).load,
  bulk: async () => (await import('./suites/bulk.ts')).bulk,
  start: async () => (await import('./suites/start.ts')).start,
  fill: async () => (await import('./suites/fill.ts')).fill,
  large: async () => (await import('./suites/large.ts')).large,
  storage: async () => (await import('./suites/storage.ts')).storage,
  largest: async () => (await import('./suites/largest.ts')).largest,
  drills: async () => (await import('./suites/drills.ts')).drills,
  backup: async () => (await import('./suites/backup.ts')).backup,
  recovery: async () => (await import('./suites/recovery.ts')).recovery,
  followers: async () => (await import('./suites/followers.ts')).replicas,
  changes: async () => (await import('./suites/changes.ts')).changes,
  deploy: async () => (await import('./suites/deploy.ts')).deploy,
  global: async () => (await import('./suites/global.ts')).global,
  replica: async () => (await import('./suites/replica.ts')).replica,
  failover: async () => (await import('./suites/failover.ts')).failover,
  watching: async () => (await import('./suites/watching.ts')).watching,
  insights: async () => (await import('./suites/insights.ts')).insights,
  tls: async () => (await import('./suites/tls.ts')).tls,
  migrate: async () => (await import('./suites/migrate.ts')).migrate,
  idle: async () => (await import('./suites/idle.ts')).idle,
  capacity: async () => (await import('./suites/capacity.ts')).capacity,
  memory: async () => (await import('./suites/memory.ts')).memory,
  timeline: async () => (await import('./suites/timeline.ts')).timeline,
};

export const SUITE_NAMES: readonly string[] = Object.keys(LOADERS);
/**
 * The default suites of --quick, whose targets can be checked in about ten minutes. The last one leaves a
 * large coalescing backlog.
 */
const QUICK: readonly string[] = [
  'quorum',
  'zones',
  'wire',
  'faults',
  'latency',
  'writers',
  'select',
  'readers',
  'coalescing',
  'sysbench',
  'hotrow',
  'connections',
  'bulk',
  'start',
  'recovery',
];

/** Loads the named suites in registry order. If `names` is empty, it loads all suites, or the quick ones. */
export function loadSuites(names: readonly string[], isQuick: boolean): Promise<readonly Suite[]> {
  for (const name of names) {
    if (Object.hasOwn(LOADERS, name)) continue;
    throw new TidemarkError('BAD_REQUEST', `there is no benchmark '${name}'`, {
      nextStep: `Choose from: ${SUITE_NAMES.join(', ')}.`,
    });
  }
  const chosen = names.length > 0 ? names : isQuick ? QUICK : SUITE_NAMES;
  const wanted = SUITE_NAMES.filter((name) => chosen.includes(name));
  return Promise.all(wanted.map((name) => LOADERS[name]!()));
}
