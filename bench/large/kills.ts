/** Kills compute and storage nodes during large commits, and checks that each commit is whole or absent. */
import type { ClusterNode } from '../../src/register/values.ts';
import { COMPUTE_NAMES, primaryOf, untilBothRespond } from '../compute-pair.ts';
import { type MigratedVolume, TABLE } from '../deploy/volume.ts';
import { ConnectionLost, type WsTarget } from '../drivers/ws.ts';
import type { OwnCluster, SuiteContext, SuiteOutcome } from '../suite.ts';
import { atMost } from '../target.ts';
import { untilVoting } from './restart.ts';
import { untilSent } from './watch.ts';

/** A commit changes this much of the table, which is well above what a transaction keeps in memory. */
const COMMIT_MB = 48;
/** Its rows lie in this many ranges that are spread over the table, so that it spans protection groups. */
const RANGES = 3;
/** The share of the commit that is sent before the kill. */
const MOMENTS = [0.1, 1, 0.5, 0.9] as const;
const VICTIMS = [
  { name: 'the primary', hasPrimary: true, storageNodes: 0 },
  { name: 'a storage node', hasPrimary: false, storageNodes: 1 },
  { name: 'the primary and two storage nodes', hasPrimary: true, storageNodes: 2 },
  { name: 'three storage nodes', hasPrimary: false, storageNodes: 3 },
  { name: 'the primary and all storage nodes', hasPrimary: true, storageNodes: 6 },
] as const;

interface Round {
  readonly victims: string;
  /** What the client was told. */
  readonly told: 'committed' | 'failed' | 'unknown';
  readonly found: 'whole' | 'absent' | 'partial';
}

/** The table must have the column `size`. With 20 rounds, every kind of victim meets every moment. */
export async function measureKills(
  context: SuiteContext,
  own: OwnCluster,
  volume: MigratedVolume,
  count: number,
): Promise<SuiteOutcome> {
  const rounds: Round[] = [];
  for (let round = 0; round < count; round += 1) {
    context.say(`Kill ${round + 1} of ${count}…`);
    rounds.push(await killDuringCommit(own, volume, round));
  }
  const isWrong = ({ told, found }: Round): boolean =>
    found === 'partial' || (told !== 'unknown' && (told === 'committed') !== (found === 'whole'));
  const rowOf = (name: string): string[] => {
    const met = rounds.filter(({ victims }) => victims === name);
    const counts = [
      met,
      met.filter(({ told }) => told === 'committed'),
      met.filter(({ found }) => found === 'whole'),
      met.filter(({ found }) => found === 'absent'),
    ];
    return [name, ...counts.map(({ length }) => String(length))];
  };
  return {
    tables: [
      {
        title: `SIGKILL during commits of ${COMMIT_MB} MB`,
        head: ['killed', 'commits', 'acknowledged', 'whole', 'absent'],
        rows: VICTIMS.map(({ name }) => rowOf(name)),
      },
    ],
    targets: [
      atMost(
        `commits that were partial or contradicted their response, after ${count} kills`,
        0,
        '',
        rounds.filter(isWrong).length,
      ),
    ],
    results: { kills: rounds },
  };
}

async function killDuringCommit(own: OwnCluster, volume: MigratedVolume, round: number): Promise<Round> {
  const { name, hasPrimary, storageNodes } = VICTIMS[round % VICTIMS.length] ?? VICTIMS[0];
  const moment = MOMENTS[round % MOMENTS.length] ?? 1;
  const at = await primaryOf(own, volume.target);
  const [primary, other] = [at, 1 - at].map(
    (index): WsTarget => ({ ...volume.target, httpOrigin: own.computeUrls[index] as string }),
  ) as [WsTarget, WsTarget];
  const { where, rows } = rangesOf(volume, round);
  const sumAt = async (target: WsTarget): Promise<number> =>
    (await volume.execute([`SELECT sum(size) FROM ${TABLE} WHERE ${where}`], target))[0] ?? Number.NaN;
  const before = await sumAt(primary);

  const response = volume.execute([`UPDATE ${TABLE} SET size = size + 1 WHERE ${where}`], primary).then(
    (): Round['told'] => 'committed',
    (error: Error & { code?: string }) =>
      error.code === 'OUTCOME_UNKNOWN' || error instanceof ConnectionLost ? 'unknown' : 'failed',
  );
  await untilSent(primary, moment, response);
  const nodes = Array.from(
    { length: storageNodes },
    (_, i) => own.nodes[(round + i) % own.nodes.length] as ClusterNode,
  );
  const names = [...(hasPrimary ? [COMPUTE_NAMES[at] as string] : []), ...nodes.map(({ nodeId }) => nodeId)];
  for (const victim of names) process.kill(own.pid(victim), 'SIGKILL');
  const told = await response;

  for (const node of nodes) await untilVoting(node);
  await untilBothRespond(own);
  const added = [(await sumAt(other)) - before, (await sumAt(primary)) - before];
  const found = added.every((n) => n === rows) ? 'whole' : added.every((n) => n === 0) ? 'absent' : 'partial';
  return { victims: name, told, found };
}

/** Each round takes other rows, so that its pages come from storage. */
function rangesOf({ rows, megabytes }: MigratedVolume, round: number): { where: string; rows: number } {
  const stride = Math.floor(rows / RANGES);
  const length = Math.floor((stride * COMMIT_MB) / megabytes);
  const offset = 1 + ((round * length) % (stride - length));
  const starts = Array.from({ length: RANGES }, (_, i) => i * stride + offset);
  const where = starts.map((start) => `id BETWEEN ${start} AND ${start + length - 1}`).join(' OR ');
  return { where, rows: RANGES * length };
}
