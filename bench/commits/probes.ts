/** Measures what clients cannot see, with an extra compute node of each release (children/probe.ts). */
import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import type { SegmentStatus } from '../../src/messages/status.ts';
import { startChild } from '../children/child.ts';
import type { LastCommit, ProbeRequest } from '../children/probe.ts';
import { whileRepeating } from '../load.ts';
import { SECONDS } from './kills.ts';
import type { Figures, Part } from './part.ts';
import type { Side } from './side.ts';

/** A storage node stops refreshing hot pages 2 s after a read, so the first reads after that are the slowest. */
const UNREAD_SHARE = 0.5;
export const COPIES = { pollMs: 50, limitMs: 10_000, busyClients: 2 };

interface Probe {
  readonly volume: string;
  ask<T = Figures>(request: ProbeRequest): Promise<T>;
}

async function startProbe({ release, cluster, ending }: Side): Promise<Probe> {
  const volume = `probe-${randomUUID().slice(0, 8)}`;
  const child = await startChild('children/probe', [release, volume, JSON.stringify(cluster.own.nodes)]);
  ending.add(() => child.stop());
  return { volume, ask: child.ask };
}

async function askAndSettle(side: Side, probe: Probe, request: ProbeRequest): Promise<Figures> {
  const found = await probe.ask(request);
  await side.settle();
  return found;
}

export const coldReadTurns: Part['prepare'] = async (side, { warmUpMs, durationMs }) => {
  const probe = await startProbe(side);
  await probe.ask({ kind: 'read', afterMs: warmUpMs });
  return () => askAndSettle(side, probe, { kind: 'read', afterMs: UNREAD_SHARE * durationMs });
};

export const takeoverTurns: Part['prepare'] = async (side) => {
  const probe = await startProbe(side);
  return () => askAndSettle(side, probe, { kind: 'take-over' });
};

export const copiesTurns: Part['prepare'] = async (side) => async () => {
  const probe = await startProbe(side);
  const crew = await side.updaters(1, COPIES.busyClients);
  const missing = side.lastZone.nodes.map(({ nodeId }) => nodeId);
  const found = await whileRepeating(crew.operations, async () =>
    timeRepair(side, await probe.ask<LastCommit>({ kind: 'die', missing })),
  ).finally(() => crew.close());
  const rows = await side.queryNumber(probe.volume, "SELECT count(*) FROM t WHERE v = 'last'");
  side.requireCount('last commit', rows, 1);
  await side.settle();
  return found;
};

async function timeRepair(side: Side, { volume, lsn }: LastCommit): Promise<Figures> {
  const startMs = performance.now();
  const look = async (): Promise<SegmentStatus[]> =>
    (await side.statuses({ onlyVolume: volume })).flatMap(({ segments }) => segments);
  const lagging = (copies: readonly SegmentStatus[]): number =>
    side.cluster.own.nodes.length - copies.filter(({ scl }) => scl >= lsn).length;
  const first = await look();
  let last = first;
  while (lagging(last) > 0 && performance.now() - startMs < COPIES.limitMs) {
    await sleep(COPIES.pollMs);
    last = await look();
  }
  if (!last.every(({ promisedEpoch }) => isDeepStrictEqual(promisedEpoch, first[0]?.promisedEpoch)))
    throw new Error("a compute node took the dead writer's volume over, so the repair was not measured");
  return {
    [SECONDS]: (performance.now() - startMs) / 1_000,
    'incomplete copies at the death': lagging(first),
    'incomplete copies at the end': lagging(last),
  };
}
