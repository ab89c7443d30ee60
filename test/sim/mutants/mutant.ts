/**
 * A mutant is the product with one safety rule taken out, as an edit of its source: product code has no
 * switches, so nothing of this can be reached in production. A rule that no mutant proves is not tested.
 *
 * Where two lines keep the same rule (belt and braces), the mutant removes both and says so in its `rule`.
 */

export interface Edit {
  /** From the project's root. */
  readonly file: string;
  /** Occurs exactly once in the file. */
  readonly find: string;
  readonly replace: string;
}

import type { SeedOptions } from '../run-seed.ts';

/** How the simulator's scenario is bent. */
export type SeedBias = Pick<SeedOptions, 'weights' | 'faultCount' | 'scenario'>;

/**
 * Where the mutant must be caught.
 * - cluster: whole clusters in the simulator (test/sim).
 * - pages: storage cores under random timelines, with backtracks, pins and collection (arenas/pages.ts).
 * - members: storage cores while a PG's members change (arenas/members.ts).
 * - take-over: storage cores and take-overs over a bad network (arenas/take-over.ts).
 * - installs: the same, and nothing may be installed before it is committed.
 * - losses: the same as `take-over`, and nodes lose what they acknowledged just before one.
 * - copies: copies of a segment's pages in parts (arenas/copies.ts).
 * - engine: the SQL engine against plain SQLite, over a volume that hardens late (arenas/engine.ts).
 * - readers: reads in a thread of their own, while others commit (arenas/readers.ts).
 * - output: what a program gives out, and when (arenas/output.ts).
 * - memory: storage nodes whose disks go back in time (arenas/memory.ts).
 * - codec: bytes of records and values, moved and flipped (arenas/codec.ts).
 * - journal: the journal beside its store, over disks that are torn and damaged (arenas/journal.ts).
 * - floor: the retention floor, raised while others pin and read (arenas/floor.ts).
 * - quorums: what a writer counts while a PG's members change (arenas/quorums.ts).
 * - inventories: what a take-over makes of what segments tell it (arenas/inventories.ts).
 * - leases: read leases while writers take a volume from each other (arenas/leases.ts).
 * - registers: a volume's registers, which move while messages are lost (arenas/registers.ts).
 * - staleness: how old a follower's reads are while its holder answers slowly (arenas/staleness.ts).
 * - levels: processes of several releases, while the cluster's level rises (arenas/levels.ts).
 */
export type ArenaName =
  | 'cluster'
  | 'pages'
  | 'members'
  | 'take-over'
  | 'installs'
  | 'losses'
  | 'copies'
  | 'engine'
  | 'readers'
  | 'output'
  | 'memory'
  | 'codec'
  | 'journal'
  | 'floor'
  | 'quorums'
  | 'inventories'
  | 'leases'
  | 'registers'
  | 'staleness'
  | 'levels';

export interface Mutant {
  readonly name: string;
  /** The rule that is taken out, one sentence. */
  readonly rule: string;
  readonly arena: ArenaName;
  readonly edits: readonly Edit[];
  /** Bias of the simulator's scenario (SimOptions), so that the rule is put to the test often. */
  readonly hint?: SeedBias;
}

/** `source` with every edit of one file made. Throws when a text to find is not there exactly once. */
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

/** Edits by file. */
export function editsByFile(mutant: Mutant): ReadonlyMap<string, readonly Edit[]> {
  const byFile = new Map<string, Edit[]>();
  for (const edit of mutant.edits) byFile.set(edit.file, [...(byFile.get(edit.file) ?? []), edit]);
  return byFile;
}
