/** Opens read-only connections to points in time of the two sides, for the commands that examine them. */
import { orElse } from '../../../src/base/errors.ts';
import { type LiveMember, namingOf } from '../../../src/register/deployment.ts';
import { readSchemaHistory } from '../diff/identity/history.ts';
import { Lineage } from '../../timelines/changed-pages/lineage.ts';
import type { EngineConnection } from '../../engine/api.ts';
import type { ResolvedPoint } from '../../timelines/point-in-time-resolver.ts';
import type { ForeignKeyCheck } from './check/soundness.ts';
import type { DeployContext } from './context.ts';
import type { FollowLoop } from './follow-loop.ts';
import { standbyNameOf } from './members.ts';
import type { MigrationStates } from './rules/migration.ts';

/** Runs `work` on green and on the state of blue that it was cloned from. */
export async function withMigration<T>(
  context: DeployContext,
  member: LiveMember,
  work: (states: MigrationStates) => Promise<T>,
): Promise<T> {
  const { timelines, directory } = context;
  const [from, to] = await Promise.all([
    timelines.resolve(member.name, { kind: 'lsn', lsn: member.start.lsn }),
    timelines.resolve(standbyNameOf(member), null),
  ]);
  const history = await readSchemaHistory(context, new Lineage(directory), from, to);
  return withPoints(context, async (open) =>
    work({ history, startMicros: member.start.micros, base: await open(from), green: await open(to) }),
  );
}

/** Runs `work` on a state of the standby and on the state of the live volume to which that corresponds. */
export async function withBothSides<T>(
  context: DeployContext,
  loop: FollowLoop,
  work: (sides: ForeignKeyCheck) => Promise<T>,
): Promise<T> {
  const { timelines } = context;
  const { live, standbyName } = loop;
  const [plan, source, target] = await loop.betweenSteps((current, { lsn }) =>
    Promise.all([
      current,
      timelines.resolve(live.name, { kind: 'lsn', lsn }),
      timelines.resolve(standbyName, null),
    ]),
  );
  const last = namingOf(live.mode)?.switches.at(-1);
  const earlier =
    last?.from === target.point.volume && plan.foreignKeys.length > 0
      ? await timelines.resolve(standbyName, { kind: 'lsn', lsn: last.end.lsn }).catch(orElse(null, 'GONE'))
      : null;
  return withPoints(context, async (open) =>
    work({
      plan,
      source: await open(source),
      target: await open(target),
      earlier: earlier && (await open(earlier)),
    }),
  );
}

export async function withPoints<T>(
  { timelines }: DeployContext,
  work: (open: (point: ResolvedPoint) => Promise<EngineConnection>) => Promise<T>,
): Promise<T> {
  const connections: EngineConnection[] = [];
  const releases: (() => void)[] = [];
  try {
    return await work(async (point) => {
      const { engine, release } = await timelines.openPoint(point);
      releases.push(release);
      const connection = await engine.connect({ readonly: true, isInternal: true });
      connections.push(connection);
      return connection;
    });
  } finally {
    await Promise.allSettled(connections.map((connection) => connection.close()));
    for (const release of releases) release();
  }
}
