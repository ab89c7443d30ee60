/** Mutants of bulk loads: when a volume may appear, and which segments count from the start. */
import type { Mutant, SeedBias } from '../mutant.ts';

const QUIET = { operators: 0, pauseMs: 100, kills: 0, maxVolumes: 1, backMs: 200 } as const;

/** Several bulk loads run at once, while nodes crash and restart with their disks. */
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

/** Sweeps for orphans run constantly, and bulk loads last longer than the orphan age. */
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
    rule: 'A bulk-loaded volume appears only when four of six copies of every PG have all their pages.',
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
    rule: 'Bulk-loaded pages are on disk before their segment is reported complete, because no log has them.',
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
    rule: 'The PGs of a bulk-loaded volume start after the first configuration, so a node that missed the load must hydrate.',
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
    rule: 'The volume gets its name only after four complete segments of every PG have installed the first manifest.',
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
    rule: 'A volume without a name is not swept while its bulk load keeps sending keepalives.',
    arena: 'cluster',
    hint: AMONG_SWEEPS,
    edits: [
      {
        file: 'compute-node/timelines/sweep.ts',
        find: 'if (seen.version !== null && seen.version !== version) seen.sinceMs = nowMs;',
        replace: '',
      },
    ],
  },
];
