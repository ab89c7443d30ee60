/** The arenas by name, each loaded on demand. */
import { type Arena, fixedCase } from './arena.ts';

type Hint = Readonly<Record<string, unknown>>;

const ARENAS = {
  /** Ordinary tests, chosen by file and title. */
  tests: async (hint: Hint) => (await import('./tests.ts')).tests(hint),
  /** A fixed case, chosen by file and title. It runs without Vitest, and so starts faster than a test. */
  cases: async (hint: Hint) => (await import('./cases.ts')).cases(hint),
  /** Whole clusters in the simulator. */
  cluster: async (hint: Hint) => (await import('./cluster.ts')).cluster(hint),
  /** Two to four whole clusters with a global database. */
  regions: async (hint: Hint) => (await import('./regions.ts')).regions(hint),
  /** A whole cluster with a deployment that switches and rolls back. */
  deployments: async (hint: Hint) => (await import('./deployments.ts')).deployments(hint),
  /** A whole cluster in which one name passes from volume to volume. */
  names: async (hint: Hint) =>
    (await import('./deployments.ts')).deployments(
      hint,
      (await import('../../names/run-seed.ts')).runNameSeed,
    ),
  /** A whole cluster with faults that last for ever. */
  liveness: async (hint: Hint) =>
    (await import('./deployments.ts')).deployments(
      hint,
      (await import('../../liveness/run-seed.ts')).runLivenessSeed,
    ),
  /** A whole cluster whose storage nodes die for good, and which heals itself. */
  repair: async (hint: Hint) =>
    (await import('./deployments.ts')).deployments(
      hint,
      (await import('../../repair/run-seed.ts')).runRepairSeed,
    ),
  /** A whole cluster whose operator copies it, boots it without disks, changes its addresses and moves its nodes. */
  operator: async (hint: Hint) =>
    (await import('./deployments.ts')).deployments(
      hint,
      (await import('../../operator/run-seed.ts')).runOperatorSeed,
    ),
  /** Storage cores on random timelines, with backtracks, pins and GC. */
  pages: async () => (await import('./pages.ts')).pages,
  /** Storage cores during membership changes. */
  members: async () => (await import('./members.ts')).members,
  /** Storage cores and takeovers over a lossy network. */
  'take-over': async () => (await import('./take-over.ts')).takeOver,
  /** Like `take-over`, and nothing may be installed before it is committed. */
  installs: async () => (await import('./take-over.ts')).installs,
  /** Like `take-over`, and nodes lose acknowledged data just before a takeover. */
  losses: async () => (await import('./take-over.ts')).losses,
  /** A segment's pages, copied in parts. */
  copies: async () => (await import('./copies.ts')).copies,
  /** The SQL engine against plain SQLite, with delayed durability. */
  engine: async () => (await import('./engine.ts')).engine,
  /** Concurrent transactions against a serial run in commit order. */
  concurrent: async () => (await import('./concurrent.ts')).concurrent,
  /** Reads on a reader thread while other connections commit. */
  readers: async () => (await import('./readers.ts')).readers,
  /** Both sides of an assignment in a SQL thread, in every order. */
  assignments: async () =>
    fixedCase((await import('../../../support/engine/assignment-interleavings.ts')).exploreAssignment),
  /** Statements that run again after a miss, against plain SQLite. */
  reruns: async () => (await import('./reruns.ts')).reruns,
  /** A page cache with its file, whose threads preempt each other. */
  'cache-file': async () => (await import('./cache-file.ts')).cacheFile,
  /** What output a batch releases, and when. */
  output: async () => (await import('./output.ts')).output,
  /** Encoded records and values, moved and corrupted. */
  codec: async () => (await import('./codec.ts')).codec,
  /** Storage nodes whose disks are rolled back. */
  memory: async () => (await import('./memory.ts')).memory,
  /** The journal and its store, with torn writes and damage. */
  journal: async () => (await import('./journal.ts')).journal,
  /** The GC horizon, raised while others pin and read. */
  floor: async () => (await import('./floor.ts')).floor,
  /** A writer's quorums during membership changes. */
  quorums: async () => (await import('./quorums.ts')).quorums,
  /** How a takeover evaluates the inventories of segments. */
  inventories: async () => (await import('./inventories.ts')).inventories,
  /** Read leases while writers depose each other. */
  leases: async () => (await import('./leases.ts')).leases,
  /** A volume's registers, which move while messages are lost. */
  registers: async () => (await import('./registers.ts')).registers,
  /** The age of a read replica's reads while its primary is slow. */
  staleness: async () => (await import('./staleness.ts')).staleness,
  /** Processes of several releases while the cluster's level rises. */
  levels: async () => (await import('./levels.ts')).levels,
};

export type ArenaName = keyof typeof ARENAS;

export function arenaOf(name: ArenaName, hint: Hint = {}): Promise<Arena> {
  return ARENAS[name](hint);
}
