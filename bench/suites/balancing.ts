/**
 * Measures balancing: equally busy volumes on one compute node, two nodes that join, and then leave again. All clients
 * stay connected to the first node, which forwards their writes. A node that stops hands all its volumes to one other at
 * once, whose threads then start on the same cores, which delays commits.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Topology } from '../../compute-node/monitoring/topology.ts';
import type { AdminDriver } from '../drivers/admin.ts';
import { importTable } from '../imported-table.ts';
import { joinComputeNode } from '../joining-node.ts';
import { LIKE_UP, ownCluster } from '../own-cluster.ts';
import { Pauses } from '../pauses.ts';
import type { Suite } from '../suite.ts';
import { atMost } from '../target.ts';

const VOLUMES = 32;
const BALANCE = '--balance=yes';
const MOST_OF_MEAN = 1.3;
const WARM_UP_MS = 20_000;
const LOOK_MS = 500;
const GIVE_UP_MS = 120_000;
const SPREADING = `time until no node has more than ${MOST_OF_MEAN} times the mean load`;

export const balancing: Suite = {
  name: 'balancing',
  about: 'how busy volumes spread when compute nodes join and leave',
  run: async (context) => {
    const why = 'this suite cannot add compute nodes to a cluster at --url';
    const { own, target, admin } = await ownCluster(context, why, { ...LIKE_UP, computeArgs: [BALANCE] });
    const targets = Array.from({ length: VOLUMES }, (_, i) => ({ ...target, volume: `busy-${i}` }));
    for (const volume of targets) await importTable(context, volume, 0.01);
    const steadyMs = context.isQuick ? 30_000 : 300_000;
    const pauses = new Pauses();
    let laterMoves = 0;
    await pauses.during('the longest wait for a write', targets, async () => {
      await sleep(WARM_UP_MS);
      context.say('Adding two compute nodes…');
      const joined = await Promise.all(
        [2, 3].map((n) => joinComputeNode(context, own, [BALANCE, `--compute-id=compute-${n}`])),
      );
      const moves = await pauses.time(SPREADING, () => untilBalanced(admin));
      context.say(`Counting the moves in the next ${steadyMs / 1_000} s…`);
      await sleep(steadyMs);
      laterMoves = (await spreadOf(admin)).moves - moves;
      for (const node of joined) await node.stop();
    });
    return pauses.outcome(`${VOLUMES} busy volumes, from one compute node to three and back`, [
      atMost(SPREADING, 30_000, 'ms', pauses.medianMs(SPREADING)),
      atMost(`moves in the next ${steadyMs / 1_000} s`, 0, 'moves', laterMoves),
      atMost('failed statements', 0, 'statements', pauses.failures),
    ]);
  },
};

/** Returns the number of moves so far. */
async function untilBalanced(admin: AdminDriver): Promise<number> {
  for (const untilMs = performance.now() + GIVE_UP_MS; performance.now() < untilMs; await sleep(LOOK_MS)) {
    const { isEven, moves } = await spreadOf(admin);
    if (isEven) return moves;
  }
  throw new Error(`the load is still uneven after ${GIVE_UP_MS / 1_000} s`);
}

/** The nodes' own measure of the load must be even, and so must the numbers of volumes, which do not depend on it. */
async function spreadOf(admin: AdminDriver): Promise<{ readonly isEven: boolean; readonly moves: number }> {
  const { nodes } = await admin.json<Topology>('GET', '/-/topology');
  const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);
  const isEven = (values: readonly number[]): boolean =>
    3 * Math.max(...values) <= MOST_OF_MEAN * sum(values);
  const primaries = nodes.map(({ volumes }) => volumes.filter(({ role }) => role === 'holder').length);
  return {
    isEven: isEven(primaries) && isEven(nodes.map(({ balance }) => balance?.load ?? 0)),
    moves: sum(nodes.map(({ balance }) => balance?.moved ?? 0)),
  };
}
