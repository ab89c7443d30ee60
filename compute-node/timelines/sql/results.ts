/**
 * Executes timeline statements and builds their results. A result has named columns and either one row, or
 * one row per volume or snapshot. It has no row if IF EXISTS or IF NOT EXISTS has left nothing to do.
 */
import { TIMELINE_STATEMENTS, type TimelineEntry } from '../../../src/access/needs.ts';
import { covers, type Grant, type Role, roleAt } from '../../../src/access/roles.ts';
import { assertNever } from '../../../src/base/assert.ts';
import { badRequest, isTidemarkError } from '../../../src/base/errors.ts';
import {
  formatPointInTime,
  formatTime,
  type PointInTime,
  parseDurationMs,
  parsePointInTime,
} from '../../../src/timeline/point-in-time.ts';
import type { Purpose } from '../../../src/register/purpose.ts';
import type { VolumeId } from '../../../src/log/lsn.ts';
import type { Column, SqlValue } from '../../engine/api.ts';
import { noRole, SessionError } from '../../session/errors.ts';
import type { ResolvedPointInTime, Snapshot, Timelines } from '../api.ts';
import { LIFETIME_MS } from '../clone-expiry.ts';
import { createUnlessOwn } from '../../volumes/own-names.ts';
import { readableVolumes } from '../volume-tree.ts';
import { sqlFailure } from './errors.ts';
import type { TimelineStatement } from './statement.ts';
import type { BlockChecks } from '../../session/block-checks.ts';

export interface StatementContext {
  readonly timelines: Timelines;
  readonly catalog: {
    create(name: string): Promise<{ readonly name: string; readonly volume: string }>;
    /** Returns null if no volume has the name. */
    purpose(name: string): Promise<Purpose | null>;
  };
  readonly blocks?: BlockChecks;
  /** The connection's volume, and its point in time unless it reads the present. */
  readonly volume: string;
  readonly pointInTime: PointInTime | null;
  /** The client's roles, and the volumes that they apply to. */
  readonly grants: readonly Grant[];
  /** What the client may do with Tidemark's own copies of volumes (rights/copy-rights.ts). */
  readonly copies?: {
    require(name: string, needed: Role, mayBeFree: boolean): Promise<unknown>;
    readable(): Promise<(name: string) => boolean>;
  };
  /** The tenant of a bound token. The client reaches no volume of another. */
  readonly tenant?: VolumeId | undefined;
}

type Row = readonly SqlValue[];

const text = (name: string): Column => ({ name, declaredType: 'TEXT' });
const integer = (name: string): Column => ({ name, declaredType: 'INTEGER' });

const SNAPSHOT_COLUMNS = [text('snapshot'), text('volume'), integer('lsn'), text('committed_at')];

const COLUMNS: Readonly<Record<TimelineStatement['kind'], readonly Column[]>> = {
  'create-volume': [text('volume'), text('id')],
  'create-clone': [text('volume'), text('parent'), integer('parent_lsn'), text('committed_at')],
  'create-snapshot': SNAPSHOT_COLUMNS,
  'alter-volume': [text('volume'), integer('foreign_keys'), integer('concurrent_transactions')],
  'alter-clone': [text('volume'), text('expires_at')],
  'drop-volume': [text('dropped')],
  'drop-snapshot': SNAPSHOT_COLUMNS,
  backtrack: [text('volume'), integer('lsn'), text('committed_at'), text('undo'), text('forward_again')],
  'show-volumes': [
    text('volume'),
    text('id'),
    text('parent'),
    text('parent_id'),
    integer('parent_lsn'),
    integer('own_bytes'),
    integer('shared_bytes'),
    integer('window_ms'),
    integer('snapshots'),
    integer('foreign_keys'),
    integer('concurrent_transactions'),
    integer('max_bytes'),
    text('expires_at'),
    integer('overdue'),
  ],
  'show-snapshots': SNAPSHOT_COLUMNS,
};

export function timelineColumns(kind: TimelineStatement['kind']): readonly Column[] {
  return COLUMNS[kind];
}

/** Executes the statement. Rejects like Timelines, or with BAD_REQUEST for an invalid point in time. */
export async function runTimelineStatement(
  statement: TimelineStatement,
  context: StatementContext,
): Promise<readonly Row[]> {
  checkRoles(statement, context);
  try {
    await checkCopies(statement, context);
    return await perform(statement, context);
  } catch (error) {
    if (await isNothingToDo(statement, error, context)) return [];
    throw error;
  }
}

/** Judges by the failure instead of looking first, so that concurrent statements all succeed. */
async function isNothingToDo(
  statement: TimelineStatement,
  error: unknown,
  { catalog }: StatementContext,
): Promise<boolean> {
  if (!('isConditional' in statement && statement.isConditional && isTidemarkError(error))) return false;
  if (statement.kind.startsWith('drop'))
    return error.code === 'VOLUME_NOT_FOUND' || error.code === 'SNAPSHOT_NOT_FOUND';
  if (statement.kind === 'create-snapshot') return error.code === 'SNAPSHOT_EXISTS';
  // A name that a deployment has reserved gives the same error, and has no volume.
  return error.code === 'VOLUME_EXISTS' && (await catalog.purpose(statement.name)) === 'user';
}

async function perform(statement: TimelineStatement, context: StatementContext): Promise<readonly Row[]> {
  const { timelines, catalog, blocks, volume, grants } = context;
  switch (statement.kind) {
    case 'create-volume': {
      const { name } = statement;
      const created = await createUnlessOwn({ node: catalog, name }, () => catalog.create(name));
      return [[name, created.volume]];
    }
    case 'create-clone': {
      const source = sourceOf(statement.from, statement.at, context);
      await blocks?.require(source.name, 'read');
      const { name, backup } = statement;
      const choices = { expiresInMs: lifetimeMs(statement.expiresIn) ?? undefined, backup };
      const { from } = await createUnlessOwn({ node: catalog, name }, () =>
        timelines.clone(source, name, choices),
      );
      return [[name, ...pointRow(from)]];
    }
    case 'create-snapshot': {
      const { name, pointInTime } = sourceOf(statement.of, statement.at, context);
      await blocks?.require(name, 'read');
      return [snapshotRow(await timelines.createSnapshot(name, statement.name, pointInTime))];
    }
    case 'alter-volume': {
      const { kind: _, volume: named, ...change } = statement;
      const set = await timelines.changeSettings(named ?? volume, change, context.tenant);
      return [[set.name, set.foreignKeys ? 1n : 0n, set.concurrentTransactions ? 1n : 0n]];
    }
    case 'alter-clone': {
      const name = statement.volume ?? volume;
      return [[name, timeText(await timelines.changeExpiry(name, lifetimeMs(statement.expiresIn)))]];
    }
    case 'drop-volume':
      return [[(await timelines.drop(statement.name, { force: statement.force })).name]];
    case 'drop-snapshot':
      await blocks?.require(statement.of ?? volume, 'write');
      return [snapshotRow(await timelines.dropSnapshot(statement.of ?? volume, statement.name))];
    case 'backtrack': {
      if (statement.volume === null && context.pointInTime !== null) {
        throw badRequest(
          `${volume}@${formatPointInTime(context.pointInTime)} is a read-only point in time and cannot be backtracked`,
          { nextStep: `Specify the volume to backtrack: BACKTRACK ${volume} TO '…'.` },
        );
      }
      await blocks?.require(statement.volume ?? volume, 'write');
      const { name, to, undo } = await timelines.backtrack(
        statement.volume ?? volume,
        parsePointInTime(statement.to),
      );
      return [
        [name, BigInt(to.point.lsn), timeText(to.committedAtMicros), undo, forwardStatement(name, undo)],
      ];
    }
    case 'show-volumes': {
      const all = await timelines.volumes();
      const isShown = await context.copies?.readable();
      const isReadable = (name: string): boolean =>
        roleAt(grants, name) !== null && isShown?.(name) !== false;
      return readableVolumes(all, isReadable).map((node) => [
        node.name,
        String(node.volume),
        node.parent?.name ?? null,
        node.parent === null ? null : String(node.parent.volume),
        node.parent === null ? null : BigInt(node.parent.lsn),
        wholeNumber(node.ownBytes),
        wholeNumber(node.sharedBytes),
        BigInt(node.windowMs),
        BigInt(node.snapshots),
        node.foreignKeys ? 1n : 0n,
        node.concurrentTransactions ? 1n : 0n,
        wholeNumber(node.maxBytes ?? null),
        timeText(node.expiresAtMicros ?? null),
        node.isOverdue ? 1n : 0n,
      ]);
    }
    case 'show-snapshots':
      return (await timelines.snapshots(statement.of ?? volume)).map(snapshotRow);
    default:
      return assertNever(statement, 'statement about timelines');
  }
}

/** Returns each volume that the statement acts on, with the role that it needs there. */
export function neededRoles(
  statement: TimelineStatement,
  volume: string,
): readonly (readonly [string, Role])[] {
  const named: Readonly<Partial<Record<string, string | number | boolean | null>>> = { ...statement };
  const needs: TimelineEntry['on'] = TIMELINE_STATEMENTS[statement.kind].on;
  return Object.entries(needs).map(([part, needed]) => [String(named[part] ?? volume), needed]);
}

/** Throws SQLITE_AUTH if the client lacks a role that the statement needs. */
function checkRoles(statement: TimelineStatement, { volume, grants }: StatementContext): void {
  for (const [on, needed] of neededRoles(statement, volume)) {
    const has = roleAt(grants, on);
    if (covers(has, needed)) continue;
    const { message, nextStep } = noRole(needed, on, has);
    throw sqlFailure('SQLITE_AUTH', message, { nextStep });
  }
}

async function checkCopies(
  statement: TimelineStatement,
  { volume, copies }: StatementContext,
): Promise<void> {
  const created =
    statement.kind === 'create-volume' || statement.kind === 'create-clone' ? statement.name : null;
  for (const [on, needed] of neededRoles(statement, volume)) {
    await copies?.require(on, needed, on === created).catch((error: unknown) => {
      if (!(error instanceof SessionError)) throw error;
      throw sqlFailure('SQLITE_AUTH', error.message, { nextStep: error.nextStep });
    });
  }
}

/** Returns the source of a clone or snapshot. It defaults to the connection's volume and point in time. */
function sourceOf(
  name: string | null,
  at: string | null,
  { volume, pointInTime }: StatementContext,
): { readonly name: string; readonly pointInTime: PointInTime | null } {
  const requested = at === null ? null : parsePointInTime(at);
  return name === null
    ? { name: volume, pointInTime: requested ?? pointInTime }
    : { name, pointInTime: requested };
}

function lifetimeMs(duration: string | null): number | null {
  if (duration === null) return null;
  const ms = parseDurationMs(duration);
  if (ms !== null && ms >= LIFETIME_MS.min && ms <= LIFETIME_MS.max) return ms;
  throw badRequest(`a clone cannot expire in '${duration.slice(0, 80)}'`, {
    nextStep: "Specify a duration between one second and ten years, such as '90m' or '1d12h'.",
  });
}

function forwardStatement(volume: string, undo: string): string {
  return `BACKTRACK ${volume} TO '${undo}'`;
}

function pointRow({ name, point, committedAtMicros }: ResolvedPointInTime): Row {
  return [name, BigInt(point.lsn), timeText(committedAtMicros)];
}

function snapshotRow({ name, volume, lsn, committedAtMicros }: Snapshot): Row {
  return [name, volume, BigInt(lsn), timeText(committedAtMicros)];
}

function timeText(micros: number | null): string | null {
  return micros === null ? null : formatTime(micros);
}

function wholeNumber(value: number | null): bigint | null {
  return value === null ? null : BigInt(Math.round(value));
}
