/**
 * Scenarios that put a family of rules to the test often: the same clusters and the same faults as
 * everywhere, drawn more often. Few of them, as each needs a control over its seeds.
 */
import type { SeedBias } from '../mutant.ts';

const BUSY = { clients: 6, pauseMs: 20, writes: 0.7 } as const;
/** Two compute nodes that take one volume from each other, with something on its way at every moment. */
const CONTESTED = { computeNodes: 2, volumes: 1, pgPages: 3 } as const;

/** Writers taken over while they are at work. */
export const FAILOVERS: SeedBias = {
  faultCount: 14,
  weights: { failover: 1_000, 'double-failover': 100 },
  scenario: { ...CONTESTED, workload: { clients: 8, pauseMs: 5, writes: 0.9 } },
};

/** Writers that sleep, or hear nothing, while another takes over, and clients of both. */
export const ZOMBIES: SeedBias = {
  faultCount: 14,
  weights: {
    'deaf-writer': 300,
    'sleeping-writer': 300,
    'slow-node': 150,
    'slow-link': 150,
    'compute-suspended': 60,
    'compute-half-cut-off': 60,
  },
  scenario: { ...CONTESTED, pgPages: 5, workload: { clients: 8, pauseMs: 8, writes: 0.4 } },
};

/** Nodes that go down and come back, with what they kept, while writers change. */
export const RESTARTS: SeedBias = {
  faultCount: 16,
  weights: {
    failover: 12,
    'node-killed': 8,
    'node-power-cut': 16,
    'two-nodes-power-cut': 12,
    'zone-power-cut': 6,
    'all-nodes-power-cut': 10,
    'everything-killed': 6,
    'node-killed-at-message': 12,
    'compute-killed-at-message': 8,
    'nodes-restarted-in-turn': 10,
    'slow-node': 10,
  },
  scenario: { workload: BUSY, pgPages: 3, lal: 1_000 },
};

/** Volumes that grow while nodes and disks are slow. */
export const GROWTH: SeedBias = {
  faultCount: 14,
  weights: {
    'disk-slow': 20,
    'disk-stalls': 20,
    'slow-node': 20,
    'node-stopped': 10,
    'zone-cut-off': 12,
    split: 12,
    'compute-half-cut-off': 20,
    failover: 6,
    'compute-killed': 6,
    loss: 8,
    reordering: 8,
    duplication: 8,
  },
  scenario: { workload: { clients: 8, pauseMs: 10, writes: 0.9 }, pgPages: 1, lal: 5_000 },
};

/** Clones, drops and looks back without a pause, in a short window. */
export const TIMELINES: SeedBias = {
  faultCount: 4,
  scenario: {
    windowMs: 400,
    volumes: 1,
    computeNodes: 2,
    workload: { clients: 4, pauseMs: 40, writes: 0.7 },
    timelines: { operators: 3, pauseMs: 60, kills: 0, maxVolumes: 6, backMs: 300 },
  },
};

/** One volume that goes back and forward again under load, and no clones of it. */
export const BACKTRACKS: SeedBias = {
  faultCount: 4,
  scenario: {
    windowMs: 2_000,
    volumes: 1,
    computeNodes: 1,
    workload: { clients: 5, pauseMs: 20, writes: 0.7 },
    timelines: { operators: 3, pauseMs: 60, kills: 0, maxVolumes: 1, backMs: 300 },
  },
};

const MANY_NODES = {
  computeNodes: 3,
  volumes: 1,
  pgPages: 3,
  cachePages: 64,
  network: { typicalMs: 3, longestMs: 200 },
  timelines: { operators: 0, pauseMs: 100, kills: 0, maxVolumes: 1, backMs: 200 },
} as const;

/** Three compute nodes read one volume that one of them writes to; nothing goes wrong, and history is short. */
export const REPLICAS_IN_PEACE: SeedBias = {
  faultCount: 0,
  scenario: { ...MANY_NODES, windowMs: 400, workload: { clients: 10, pauseMs: 6, writes: 0.4 } },
};

/** The same while holders die, sleep, and are cut off from some of the others. */
export const REPLICAS: SeedBias = {
  faultCount: 10,
  weights: {
    'holders-killed-in-a-row': 200,
    'holder-stands-still': 100,
    'holder-without-storage': 100,
    'compute-nodes-parted': 200,
    'sleeping-writer': 100,
    'deaf-writer': 100,
    failover: 60,
    'stream-reset': 100,
  },
  scenario: { ...MANY_NODES, windowMs: 2_000, workload: { clients: 10, pauseMs: 12, writes: 0.5 } },
};

/** … and are deposed while they live. */
export const RIVALS: SeedBias = { ...REPLICAS, weights: { failover: 10_000 } };

/** … and compute nodes come back that know nobody. */
export const NEWCOMERS: SeedBias = {
  faultCount: 4,
  weights: { 'compute-killed': 10_000 },
  scenario: { ...MANY_NODES, windowMs: 2_000, workload: { clients: 6, pauseMs: 60, writes: 0.5 } },
};
