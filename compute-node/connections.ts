/**
 * Builds a client's connection to a volume, or to a read-only point in time `NAME@WHEN`. Later sessions
 * refer to that point by its volume and LSN, so a stream keeps reading the same state however long it lives.
 */
import { lowerRole, type Role, roleAt } from '../src/access/roles.ts';
import { deferred } from '../src/base/cleanup.ts';
import { type CodeSet, hasCodeIn } from '../src/base/retry-codes.ts';
import { type PointInTime, splitPointInTime } from '../src/timeline/point-in-time.ts';
import type { NodeParts } from './assembly.ts';
import type { EngineConnection } from './engine/api.ts';
import { volumeDropped } from './log/write/writer-errors.ts';
import { noRole } from './session/errors.ts';
import {
  EMBEDDED_CONNECT_OPTIONS,
  type VolumeConnectOptions,
  type VolumeSessions,
} from './session/volume-sessions.ts';
import { GuardedConnection } from './rights/guarded-connection.ts';
import { readPurpose } from './timelines/listing/purpose.ts';
import type { OpenedPointInTime } from './timelines/api.ts';
import { TimelineConnection } from './timelines/sql/connection.ts';
import type { TimelinesOnNode } from './timelines/timelines.ts';
import { type Locator, localLocator, RoutedConnection } from './volumes/routing/routed-connection.ts';

const NEVER_HAD_POINT: CodeSet = new Set(['IN_FUTURE', 'BEFORE_CREATION', 'CUT']);

export async function sessionsOf(
  { context, catalog, locator, timelines, tokens, copies, blocks, runningFeatures }: NodeParts,
  text: string,
  { isNearby, grants, tokenGrants = grants, client }: VolumeConnectOptions = EMBEDDED_CONNECT_OPTIONS,
): Promise<VolumeSessions> {
  const binding = client?.binding;
  const token = binding && { tokens, binding, tenant: await tokens.check(binding) };
  const tenant = token?.tenant;
  const { name, pointInTime } = splitPointInTime(text);
  const role = roleAt(grants, name);
  if (role === null) throw noRole('read', name, null);
  const clientsCopies = {
    require: (other: string, needed: Role, mayBeFree: boolean) =>
      copies.require(tokenGrants, other, needed, mayBeFree),
    readable: () => copies.readable(tokenGrants),
  };
  const volumes = {
    create: (other: string) => catalog.create(other),
    purpose: (other: string) => readPurpose(context.directory, other),
  };

  /**
   * A batch passes the guard of its token and its volume's block, the timeline statements, the counting of usage, and
   * the routing, in this order. Usage thus counts only what an engine has run. A server may add its audit log in front.
   */
  const chain = async (to: Locator, at: PointInTime | null): Promise<EngineConnection> => {
    const route = async (): Promise<EngineConnection> => {
      const access = at === null ? await clientsCopies.require(name, 'read', false) : { role };
      const options = {
        isNearby,
        role: lowerRole(role, access.role) ?? 'read',
        tenant: tenant ?? access.tenant,
      };
      const routed = await RoutedConnection.open(to, context.clock, name, options);
      return runningFeatures.usage?.counted(name, routed) ?? routed;
    };
    const statements = { timelines, catalog: volumes, blocks, volume: name, pointInTime: at, grants, tenant };
    return new GuardedConnection(
      blocks,
      name,
      await TimelineConnection.open(route, { ...statements, copies: clientsCopies }),
      token,
    );
  };

  if (pointInTime === null) return { name, connect: () => chain(locator, null) };
  await clientsCopies.require(name, 'read', false);
  const opened = await timelines.open(name, pointInTime);
  const { lsn } = opened.point;
  const past = pastLocator(timelines, name, opened, role);
  return { name: `${name}@lsn:${lsn}`, isFixed: true, connect: () => chain(past, { kind: 'lsn', lsn }) };
}

/** Its first connection releases `first`. Later ones open the point in time again if it was evicted. */
function pastLocator(
  timelines: TimelinesOnNode,
  name: string,
  first: OpenedPointInTime,
  role: Role,
): Locator {
  let held: OpenedPointInTime | null = first;
  // A snapshot from before a reset is in a volume of another name.
  const { point, name: holder } = first;
  // Only the name's next volume can lack a point that has been read already.
  const reopen = (): Promise<OpenedPointInTime> =>
    timelines.open(holder, { kind: 'lsn', lsn: point.lsn }).catch((error: unknown) => {
      throw hasCodeIn(error, NEVER_HAD_POINT) ? volumeDropped(name) : error;
    });
  return localLocator(async () => {
    const opened = held ?? (await reopen());
    held = null;
    using _ = deferred(() => opened.release());
    if (opened.point.volume !== point.volume) throw volumeDropped(name);
    return await opened.engine.connect({ readonly: true, role });
  });
}
