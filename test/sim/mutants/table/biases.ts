/**
 * Scenarios that exercise a family of rules often. They use the usual clusters and faults with different
 * weights. There are few of them, because each needs its own control run.
 */
import type { SeedBias } from '../mutant.ts';

const BUSY = { clients: 6, pauseMs: 20, writes: 0.7 } as const;
/** Two compute nodes compete for one volume, with writes always in flight. */
const CONTESTED = { computeNodes: 2, volumes: 1, pgPages: 3 } as const;

/** Writers are deposed while they are busy. */
export const FAILOVERS: SeedBias = {
  faultCount: 14,
  weights: { failover: 1_000, 'double-failover': 100 },
  scenario: { ...CONTESTED, workload: { clients: 8, pauseMs: 5, writes: 0.9 } },
};

/** Writers are paused or cannot receive while another takes over, and both have clients. */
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

/** Nodes crash and restart with their disks while writers change. */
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

/** Volumes grow while nodes and disks are slow. */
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

/** Clones, drops and reads of the past run constantly, with a short history window. */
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

/** One volume, without clones, is backtracked and restored again under load. */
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

/** Three compute nodes read a volume that one of them writes. There are no faults, and history is short. */
export const REPLICAS_IN_PEACE: SeedBias = {
  faultCount: 0,
  scenario: { ...MANY_NODES, windowMs: 400, workload: { clients: 10, pauseMs: 6, writes: 0.4 } },
};

/** The same, while primaries are killed, paused and cut off from some other nodes. */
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

/** The same, while compute nodes restart and so know no other node. */
export const NEWCOMERS: SeedBias = {
  faultCount: 4,
  weights: { 'compute-killed': 10_000 },
  scenario: { ...MANY_NODES, windowMs: 2_000, workload: { clients: 6, pauseMs: 60, writes: 0.5 } },
};
