/**
 * Lists and describes all suites and their parts, in the order in which they run. Each is loaded on demand, so that the help
 * loads none, and a dependency that one suite lacks does not affect the others.
 */
import { TidemarkError } from '../src/base/errors.ts';
import type { DescribedSuite, Suite } from './suite.ts';

/** A part uses the harness of its suite. Its name runs it alone, with a report of its own. */
type Entry = { readonly about: string } & (
  | { readonly partOf?: never; readonly load: () => Promise<Suite> }
  | { readonly partOf: string; readonly load: () => Promise<Suite['run']> }
);

export const SUITES: Readonly<Record<string, Entry>> = {
  micro: {
    about: 'the work per redo record and per acknowledgement, on one core',
    load: async () => (await import('./suites/micro.ts')).micro,
  },
  quorum: {
    about: 'write-quorum latency: one-row commits, each synced to disk on four of six storage nodes',
    load: async () => (await import('./suites/quorum.ts')).quorum,
  },
  zones: {
    about: 'updates and write-only transactions with one storage process per zone, compared with PostgreSQL',
    load: async () => (await import('./suites/zones.ts')).zones,
  },
  wire: {
    about: 'bytes and messages per one-row update, compared with a system that ships pages',
    load: async () => (await import('./suites/wire.ts')).wire,
  },
  faults: {
    about: 'commit latency with slow and dead storage nodes, 32 clients over WebSocket',
    load: async () => (await import('./suites/faults.ts')).faults,
  },
  latency: {
    about: 'commits and interactive transactions with added latency to the storage nodes, in process',
    load: async () => (await import('./suites/latency.ts')).latency,
  },
  writers: {
    about: 'interactive transactions of distant clients, compared with PostgreSQL; writers on many volumes',
    load: async () => (await import('./suites/writers.ts')).writers,
  },
  select: {
    about: 'point selects of cached rows',
    load: async () => (await import('./suites/select.ts')).select,
  },
  applications: {
    about: "the servers' CPU time for the statements of ORMs, on one volume and on 200, beside PostgreSQL",
    load: async () => (await import('./suites/applications.ts')).applications,
  },
  readers: {
    about: 'selects and commits during long reads; concurrent long reads',
    load: async () => (await import('./suites/readers.ts')).readers,
  },
  growth: {
    about: 'selects and updates while the data outgrows the page cache, over WebSocket',
    load: async () => (await import('./suites/growth.ts')).growth,
  },
  coalescing: {
    about: 'the cost of coalescing to commits, and cold reads under write load',
    load: async () => (await import('./suites/coalescing.ts')).coalescing,
  },
  scan: {
    about: 'reads beyond memory: a cold scan, reports on 1 GB, and one-row statements beside PostgreSQL',
    load: async () => (await import('./suites/scan.ts')).scan,
  },
  analytics: {
    about: 'tidemark analyze on 1 GB: the first load, reports beside SQLite, and a run after 1,000 commits',
    load: async () => (await import('./suites/analytics.ts')).analytics,
  },
  vectors: {
    about: 'searching and building a vector index, beside the libsql package',
    load: async () => (await import('./suites/vectors.ts')).vectors,
  },
  sysbench: {
    about: "sysbench's read-only, read-write and write-only transactions, as batches and interactively",
    load: async () => (await import('./suites/sysbench.ts')).sysbench,
  },
  sustained: {
    about: 'write-only transactions for three minutes, with one storage process per zone',
    load: async () => (await import('./suites/sustained.ts')).sustained,
  },
  ycsb: {
    about: 'YCSB A to F: mixes of reads, updates, inserts and scans of rows of 1 KB',
    load: async () => (await import('./suites/ycsb.ts')).ycsb,
  },
  tpcb: {
    about: "TPC-B's transaction as one batch",
    load: async () => (await import('./suites/tpcb.ts')).tpcb,
  },
  tpcc: {
    about: "TPC-C's mix of five transactions, interactively, without think time",
    load: async () => (await import('./suites/tpcc.ts')).tpcc,
  },
  hotrow: {
    about: 'all clients update the same row',
    load: async () => (await import('./suites/connections.ts')).hotrow,
  },
  connections: {
    about: 'one-row updates over up to 5,000 WebSockets',
    load: async () => (await import('./suites/connections.ts')).connections,
  },
  overload: {
    about: 'successes when a volume is offered up to ten times the writes that it can run',
    load: async () => (await import('./suites/overload.ts')).overload,
  },
  load: {
    about: 'loading a table in batches of a thousand rows',
    load: async () => (await import('./suites/load.ts')).load,
  },
  bulk: {
    about: 'a million rows in one statement, and an index on them, compared with in-memory SQLite',
    load: async () => (await import('./suites/bulk.ts')).bulk,
  },
  start: {
    about: 'time from `npm start` to the first result in its shell',
    load: async () => (await import('./suites/start.ts')).start,
  },
  fill: {
    about: 'import of a database file by bulk load and through the log, with all six copies on one disk',
    load: async () => (await import('./suites/fill.ts')).fill,
  },
  large: {
    about:
      'the cases of storage, and then statements that rewrite 1 GB, and 5 GB with --full, beside plain SQLite',
    load: async () => (await import('./suites/large.ts')).large,
  },
  storage: {
    partOf: 'large',
    about: 'the CPU time, memory and disk space of bulk operations on 100 MB, beside PostgreSQL and --beside',
    load: async () => (await import('./large/storage.ts')).measureStorage,
  },
  largest: {
    partOf: 'large',
    about: 'a volume of 11 GB in two protection groups: import, clone, backtrack, restart, scan, repair',
    load: async () => (await import('./large/largest.ts')).measureLargest,
  },
  drills: {
    partOf: 'large',
    about: 'a volume of 1 GB through a rebuild in a deployment, 20 kills during large commits, and a restore',
    load: async () => (await import('./large/drills.ts')).measureDrills,
  },
  backup: {
    about: 'commit throughput with continuous backup and with encryption at rest; backup lag; restore speed',
    load: async () => (await import('./suites/backup.ts')).backup,
  },
  restore: {
    about: 'the CPU time and memory with which one command recovers 1,000 customers from a backup',
    load: async () => (await import('./suites/restore.ts')).restore,
  },
  recovery: {
    about: 'time from takeover to the first commit, by log length',
    load: async () => (await import('./suites/recovery.ts')).recovery,
  },
  followers: {
    about: 'the lag of a read replica and its cost to the primary, compared with a PostgreSQL standby',
    load: async () => (await import('./suites/followers.ts')).replicas,
  },
  changes: {
    about: "a change stream's cost, delay, catch-up rate and memory; a log search; a mirror through kills",
    load: async () => (await import('./suites/changes.ts')).changes,
  },
  deploy: {
    about: "a blue/green deployment's cost to writers, its lag, the pause of a switch, and kills",
    load: async () => (await import('./suites/deploy.ts')).deploy,
  },
  global: {
    about: 'a distant second region: its lag and cost, switchovers with kills, promotions and rejoining',
    load: async () => (await import('./suites/global.ts')).global,
  },
  regions: {
    about: "three regions: one's lag while another is stopped, and how the third follows a switchover",
    load: async () => (await import('./suites/regions.ts')).regions,
  },
  replica: {
    about: "libSQL's embedded replicas: the first sync of a large volume, and the sync of a one-row commit",
    load: async () => (await import('./suites/replica.ts')).replica,
  },
  failover: {
    about: 'the write pause during a failover, for clients of other compute nodes',
    load: async () => (await import('./suites/failover.ts')).failover,
  },
  watching: {
    about: 'response time of status, live status and metrics under load, and with three nodes stopped',
    load: async () => (await import('./suites/watching.ts')).watching,
  },
  insights: {
    about: 'the cost of collecting metrics for every statement',
    load: async () => (await import('./suites/insights.ts')).insights,
  },
  tls: {
    about: 'throughput with TLS on every connection, compared with no TLS',
    load: async () => (await import('./suites/tls.ts')).tls,
  },
  migrate: {
    about: 'one small migration over a thousand closed volumes: time, memory, and kills',
    load: async () => (await import('./suites/migrate.ts')).migrate,
  },
  idle: {
    partOf: 'tenants',
    about: 'a thousand volumes, ten of them busy: memory, and the first response of idle ones',
    load: async () => (await import('./tenants/idle.ts')).measureIdle,
  },
  tenants: {
    about: '10,000 volumes: load, wakes, idling, migrations and failures, compared with PostgreSQL',
    load: async () => (await import('./suites/tenants.ts')).tenants,
  },
  spread: {
    partOf: 'tenants',
    about: 'selects and updates over up to 1,000 volumes, compared with schemas in PostgreSQL',
    load: async () => (await import('./tenants/spread.ts')).measureBusyVolumes,
  },
  shares: {
    partOf: 'tenants',
    about: "a customer's failures and waits while another exhausts each shared resource",
    load: async () => (await import('./tenants/shares.ts')).measureShares,
  },
  release: {
    partOf: 'commits',
    about: "one volume's throughput and failover time, compared with the release that --beside names",
    load: async () => (await import('./commits/release.ts')).measureRelease,
  },
  commits: {
    about: 'commits on one volume and on 1,000, with faults, compared with the release that --beside names',
    load: async () => (await import('./suites/commits.ts')).commits,
  },
  capacity: {
    partOf: 'tenants',
    about: 'many volumes: commits, cache memory, and their balance as compute nodes join and leave',
    load: async () => (await import('./tenants/capacity.ts')).measureCapacity,
  },
  memory: {
    about: 'memory over time, 64 clients over WebSocket at full load',
    load: async () => (await import('./suites/memory.ts')).memory,
  },
  timeline: {
    about: 'clones, backtracks, diffs and the history window, at 1×, 10× and 100× volume size',
    load: async () => (await import('./suites/timeline.ts')).timeline,
  },
};

export const SUITE_NAMES: readonly string[] = Object.keys(SUITES);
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
export function loadSuites(names: readonly string[], isQuick: boolean): Promise<readonly DescribedSuite[]> {
  for (const name of names) {
    if (Object.hasOwn(SUITES, name)) continue;
    throw new TidemarkError('BAD_REQUEST', `there is no benchmark '${name}'`, {
      nextStep: `Choose from: ${SUITE_NAMES.join(', ')}.`,
    });
  }
  const chosen = names.length > 0 ? names : isQuick ? QUICK : SUITE_NAMES;
  const wanted = SUITE_NAMES.filter((name) => chosen.includes(name));
  return Promise.all(wanted.map(loadSuite));
}

async function loadSuite(name: string): Promise<DescribedSuite> {
  const { about, partOf, load } = SUITES[name]!;
  return partOf === undefined ? { ...(await load()), about } : { name, about, run: await load() };
}
