/** Volumes that are filled with pages: when they may appear, and who counts from the beginning. */
import type { Mutant, SeedBias } from '../mutant.ts';

const QUIET = { operators: 0, pauseMs: 100, kills: 0, maxVolumes: 1, backMs: 200 } as const;

/** Several at once, while nodes go down and come back with what they kept. */
const UNDER_FAULTS: SeedBias = {
  faultCount: 12,
  weights: {
    'node-killed': 20,
    'node-power-cut': 40,
    'two-nodes-power-cut': 40,
    'zone-power-cut': 20,
    'node-stopped': 20,
    'node-killed-at-message': 20,
    'zone-cut-off': 10,
  },
  scenario: {
    volumes: 1,
    bulkLoads: { bulkLoads: 6, maxPages: 14 },
    timelines: QUIET,
    workload: { clients: 3, pauseMs: 200, writes: 0.5 },
  },
};

/** Somebody looks for what others have left all the time, and fillings last longer than orphans are spared. */
const AMONG_SWEEPS: SeedBias = {
  faultCount: 0,
  scenario: {
    volumes: 1,
    computeNodes: 2,
    bulkLoads: { bulkLoads: 8, maxPages: 14, pauseMs: 700 },
    timelines: { operators: 3, pauseMs: 60, kills: 0, maxVolumes: 2, backMs: 300 },
    workload: { clients: 3, pauseMs: 200, writes: 0.5 },
  },
};

export const BULK_LOAD_MUTANTS: readonly Mutant[] = [
  {
    name: 'bulk-loaded-to-three',
    rule: 'A volume that is filled appears only when four of six copies of every PG have all its pages.',
    arena: 'cluster',
    hint: UNDER_FAULTS,
    edits: [
      {
        file: 'compute-node/bulk-load/group-loader.ts',
        find: 'COPIES - failures.length < WRITE_QUORUM',
        replace: 'COPIES - failures.length < WRITE_QUORUM - 1',
      },
    ],
  },
  {
    name: 'bulk-loaded-pages-not-flushed',
    rule: 'The pages are on the disks before their segment is called whole: no log has them.',
    arena: 'cluster',
    hint: UNDER_FAULTS,
    edits: [
      {
        file: 'storage-node/core/writes/bulk-load.ts',
        find: 'yield* writeStoreDurably([',
        replace: 'yield* writeStore([',
      },
    ],
  },
  {
    name: 'bulk-loaded-volume-of-the-first-configuration',
    rule: 'The PGs of a filled volume are of a later configuration than their first: who missed the filling copies it.',
    arena: 'cluster',
    hint: UNDER_FAULTS,
    edits: [
      {
        file: 'src/register/bulk-loaded.ts',
        find: 'FIRST_CONFIG_VERSION + 1',
        replace: 'FIRST_CONFIG_VERSION',
      },
    ],
  },
  {
    name: 'bulk-loaded-and-not-installed',
    rule: 'The name is given once four segments of every PG are whole by the install of the first manifest.',
    arena: 'cluster',
    hint: UNDER_FAULTS,
    edits: [
      {
        file: 'compute-node/bulk-load/bulk-load.ts',
        find: 'for (const group of this.#groups) await group.install({ manifest, retention });',
        replace: '',
      },
    ],
  },
  {
    name: 'bulk-load-taken-for-an-orphan',
    rule: 'A volume without a name is left alone as long as somebody shows to be at work on it.',
    arena: 'cluster',
    hint: AMONG_SWEEPS,
    edits: [
      {
        file: 'compute-node/volumes/timelines/drops.ts',
        find: 'if (seen.version !== null && seen.version !== version) seen.sinceMs = nowMs;',
        replace: '',
      },
    ],
  },
];
