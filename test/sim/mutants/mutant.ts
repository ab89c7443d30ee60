/**
 * A mutant is the product with one safety rule removed by a source edit. Product code has no test switches,
 * so production cannot reach a mutant. A rule without a mutant counts as untested.
 *
 * If two redundant lines enforce one rule, the mutant removes both and says so in its `rule`.
 */

export interface Edit {
  /** The path relative to the project root. */
  readonly file: string;
  /** Text that occurs exactly once in the file. */
  readonly find: string;
  readonly replace: string;
}

import type { DeploymentScenario } from '../deployments/run-seed.ts';
import type { RegionScenario } from '../regions/run-seed.ts';
import type { SeedOptions } from '../run-seed.ts';

/** Adjustments to the simulator's scenario. */
export type SeedBias = Pick<SeedOptions, 'weights' | 'faultCount' | 'scenario'>;

/**
 * The arena that must catch the mutant.
 * - cluster: whole clusters in the simulator (test/sim).
 * - pages: storage cores on random timelines, with backtracks, pins and GC (arenas/pages.ts).
 * - members: storage cores during membership changes (arenas/members.ts).
 * - forgetting: fixed cases of dropped volumes on the simulator's cluster (arenas/forgetting.ts).
 * - take-over: storage cores and takeovers over a lossy network (arenas/take-over.ts).
 * - installs: like `take-over`, and nothing may be installed before it is committed.
 * - losses: like `take-over`, and nodes lose acknowledged data just before a takeover.
 * - sleep: fixed cases of summaries and sleeping segments (test/sim/volumes).
 * - copies: a segment's pages, copied in parts (arenas/copies.ts).
 * - engine: the SQL engine against plain SQLite, with delayed durability (arenas/engine.ts).
 * - concurrent: concurrent transactions against a serial run in commit order (arenas/concurrent.ts).
 * - readers: reads on a reader thread while other connections commit (arenas/readers.ts).
 * - seats: both sides of a seat in a SQL thread, in every order (arenas/pool.ts).
 * - moves: fixed cases of volumes that move and sleep, on real SQL threads (arenas/pool.ts).
 * - reruns: statements that run again after a miss, against plain SQLite (arenas/reruns.ts).
 * - cache-file: a page cache with its file, whose threads preempt each other (arenas/cache-file.ts).
 * - output: what output a batch releases, and when (arenas/output.ts).
 * - memory: storage nodes whose disks are rolled back (arenas/memory.ts).
 * - codec: encoded records and values, moved and corrupted (arenas/codec.ts).
 * - journal: the journal and its store, with torn writes and damage (arenas/journal.ts).
 * - leveldb: fixed cases on the real LevelDB (arenas/leveldb.ts).
 * - floor: the GC horizon, raised while others pin and read (arenas/floor.ts).
 * - quorums: a writer's quorums during membership changes (arenas/quorums.ts).
 * - inventories: how a takeover evaluates the inventories of segments (arenas/inventories.ts).
 * - leases: read leases while writers depose each other (arenas/leases.ts).
 * - lease-cases: fixed cases of standing leases and resting logs (arenas/lease-cases.ts).
 * - registers: a volume's registers, which move while messages are lost (arenas/registers.ts).
 * - staleness: the age of a read replica's reads while its primary is slow (arenas/staleness.ts).
 * - levels: processes of several releases while the cluster's level rises (arenas/levels.ts).
 * - deployment-cases: fixed cases of deployments between plain databases (arenas/deployment-cases.ts).
 * - clone-cases: fixed cases of clones that share pins (arenas/clone-cases.ts).
 * - region-cases: fixed cases of three or more regions in memory (arenas/region-cases.ts).
 * - token-cases: fixed cases of bound tokens (test/support/features/token-cases).
 * - history-cases: fixed cases of sealed runs, open points in time and switches (test/support/compute/history-cases.ts).
 * - regions: two to four whole clusters with a global database (test/sim/regions).
 * - deployments: a whole cluster with a deployment that switches and rolls back (test/sim/deployments).
 * - tests: ordinary tests, chosen by file and title (arenas/tests.ts).
 */
export type ArenaName =
  | 'cluster'
  | 'pages'
  | 'members'
  | 'forgetting'
  | 'take-over'
  | 'installs'
  | 'losses'
  | 'sleep'
  | 'copies'
  | 'engine'
  | 'concurrent'
  | 'readers'
  | 'seats'
  | 'moves'
  | 'reruns'
  | 'cache-file'
  | 'output'
  | 'memory'
  | 'codec'
  | 'journal'
  | 'leveldb'
  | 'floor'
  | 'quorums'
  | 'inventories'
  | 'leases'
  | 'lease-cases'
  | 'registers'
  | 'staleness'
  | 'levels'
  | 'deployment-cases'
  | 'clone-cases'
  | 'name-cases'
  | 'names'
  | 'region-cases'
  | 'token-cases'
  | 'history-cases'
  | 'regions'
  | 'deployments'
  | 'tests';

export interface Mutant {
  readonly name: string;
  /** The rule that the mutant removes. */
  readonly rule: string;
  readonly arena: ArenaName;
  readonly edits: readonly Edit[];
  /** Biases the simulator's scenario so that it exercises the rule often, or selects a fixed case. */
  readonly hint?:
    | SeedBias
    | Partial<RegionScenario>
    | Partial<DeploymentScenario>
    | { readonly title: string; readonly file?: string };
}

/** Returns true if the arena loads the sources, and not the compiled tree. That needs Node.js 22.18 or later. */
export function runsSources({ arena }: Pick<Mutant, 'arena'>): boolean {
  return arena === 'tests';
}

/** Applies one file's edits to `source`. Throws unless each `find` text occurs exactly once. */
export function applyEdits(source: string, edits: readonly Edit[]): string {
  let mutated = source;
  for (const { file, find, replace } of edits) {
    const parts = mutated.split(find);
    if (parts.length !== 2) {
      throw new Error(`${file}: ${JSON.stringify(find)} occurs ${parts.length - 1} times, not once`);
    }
    mutated = parts.join(replace);
  }
  return mutated;
}

export function editsByFile(mutant: Mutant): ReadonlyMap<string, readonly Edit[]> {
  const byFile = new Map<string, Edit[]>();
  for (const edit of mutant.edits) byFile.set(edit.file, [...(byFile.get(edit.file) ?? []), edit]);
  return byFile;
}
