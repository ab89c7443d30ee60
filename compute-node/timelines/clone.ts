/**
 * A clone is a new volume whose first run continues from a point in another volume. Cloning copies no data
 * and does not interrupt the parent. It costs a few register writes, whatever the volume's size.
 *
 * Invariants
 * 1. The branch point is pinned (pins/) before the name is written, which makes the clone visible.
 * 2. The clone's record (volume-records.ts) and its manifest, which names the parent, are written before the
 *    pin. A clone that a crash leaves half made therefore has a record and no name. It is cleaned up like a
 *    dropped volume, and no pin is leaked.
 * 3. The name is written last, and is removed again if the clone was cleaned up as an orphan meanwhile.
 * 4. Before the pin, a write quorum of every PG knows that the branch point is durable (PointInTimeResolver.announce).
 */
import { isTidemarkError, TidemarkError } from '../../src/base/errors.ts';
import type { Random } from '../../src/env/env.ts';
import type { Epoch } from '../../src/log/epoch.ts';
import { type NodeId, toRunId, type VolumeId } from '../../src/log/lsn.ts';
import type { ReadPoint } from '../../src/log/run.ts';
import { decodeRetention, encodeRetention } from '../../src/register/codec.ts';
import { encodeManifest } from '../../src/register/manifest-codec.ts';
import { STORED_DEFAULT_MODE, type VolumeMode, backupNote, firstNotesOf } from '../../src/register/mode.ts';
import { placeOf } from '../../src/register/place.ts';
import { PURPOSE_MARKS, type StoredPurpose } from '../../src/register/purpose.ts';
import type { Tenant } from '../../src/register/tenant.ts';
import { REGISTER_FORMAT, type RetentionValue } from '../../src/register/values.ts';
import type { PointInTime } from '../../src/timeline/point-in-time.ts';
import { SNAPSHOT_PIN_PREFIX } from '../../src/timeline/resolve-point-in-time.ts';
import { checkVolumeName, type NamedVolume, volumeExists } from '../cluster/io/directory.ts';
import { creationTimedOut } from '../cluster/io/volume-records.ts';
import { readRetention } from '../cluster/io/volume-registers.ts';
import { cloneManifest } from '../cluster/manifests.ts';
import { placeSix } from '../cluster/placement.ts';
import type { Clone } from './api.ts';
import { expiryAfter } from './clone-expiry.ts';
import { type ClonePins, SharedPointGone } from './pins/clone-pins.ts';
import type { ComputeContext } from './context.ts';
import { modeWithOrigin, purposeByMode, type VolumeLimits } from './origin.ts';
import type { PointInTimeResolver, ResolvedPoint } from './point-in-time-resolver.ts';
import { longestElapsedMs } from '../cluster/clock-readings.ts';
import { stampLeadMicros } from '../../src/timeline/clock-skew.ts';
import { isOutOfService } from '../../src/register/node-states.ts';

const ID_CHARS = 16;
/** A clone this young cannot have been cleaned up as an orphan, because that takes minutes (sweep.ts). */
const ORPHANS_ARE_OLDER_MS = 500;

export interface CloneSource {
  readonly name: string;
  readonly pointInTime: PointInTime | null;
}

/** What a feature that manages the clone decides in advance. */
export interface ManagedClone {
  /** An id from `newVolumeId`. */
  readonly volume: VolumeId;
  /** The clone's first mode. It never inherits its parent's. */
  readonly mode: VolumeMode;
}

export interface CloneChoices extends Partial<ManagedClone> {
  /** The clone is dropped after this long. It never inherits its parent's expiry. */
  readonly expiresInMs?: number | undefined;
  /** If true, the clone is backed up although it has an expiry. */
  readonly backup?: boolean | undefined;
  /** The default is `user`, whatever the parent's purpose. Any other needs an expiry. */
  readonly purpose?: StoredPurpose;
  /** The clone's maximum size, or null for none. The default is its parent's. */
  readonly maxBytes?: number | null | undefined;
  /** The clone's group. It never inherits its parent's. */
  readonly tenant?: Partial<Tenant> | undefined;
  /** The name of a snapshot that the clone has from the start, at its first point in time. */
  readonly snapshot?: string;
  /** If true, the caller gives the clone its name, before the sweep takes it for an orphan. */
  readonly isUnnamed?: boolean;
  /**
   * If true, the clone never branches at a lower LSN with the same data in order to share a pin. Nor does a
   * managed clone.
   */
  readonly isExact?: boolean;
}

export interface CloneOptions extends CloneChoices {
  readonly context: ComputeContext;
  readonly resolver: PointInTimeResolver;
  readonly pins: ClonePins;
  /** Cleans up the remains of a clone whose creation failed. */
  readonly giveUp: (volume: NamedVolume) => Promise<void>;
}

export function newVolumeId(random: Random): VolumeId {
  return random.id(ID_CHARS) as VolumeId;
}

export function refuseCycle(source: CloneSource, name: string): void {
  if (name !== source.name) return;
  throw new TidemarkError('CYCLE', `'${name}' cannot be a clone of itself`, {
    nextStep: 'Choose another name. To rewind a volume in place, use a backtrack.',
  });
}

/** Returns true if the client has chosen the LSN of the branch point. */
export function namesLsn({ pointInTime }: CloneSource): boolean {
  return pointInTime?.kind === 'lsn' || pointInTime?.kind === 'snapshot';
}

export async function cloneVolume(options: CloneOptions, source: CloneSource, name: string): Promise<Clone> {
  checkVolumeName(name);
  refuseCycle(source, name);
  const resolving = options.resolver.resolveKept(source.name, source.pointInTime);
  resolving.catch(() => undefined);
  if ((await options.context.directory.lookup(name)) !== null) throw volumeExists(name);
  return cloneAt({ isExact: namesLsn(source), ...options }, await resolving, name);
}

export async function cloneAt(options: CloneOptions, from: ResolvedPoint, name: string): Promise<Clone> {
  const { context, expiresInMs, purpose, snapshot, isUnnamed = false } = options;
  const { directory, random } = context;
  const limit = options.maxBytes === undefined ? {} : { maxBytes: options.maxBytes };
  const settings = directory.settings.read(from.named.volume);
  const firstMode = settings.then(({ maxBytes = null }) =>
    firstModeOf(options, { maxBytes, windowMs: from.retention.windowMs }),
  );
  firstMode.catch(() => undefined);
  const expiry =
    expiresInMs === undefined ? {} : { expiresAtMicros: await expiryAfter(context, from.named, expiresInMs) };
  await options.resolver.announce(from);
  const child: NamedVolume = {
    format: REGISTER_FORMAT,
    name,
    volume: options.volume ?? newVolumeId(random),
    registerMembers: await registerMembers(context, from.named),
    registerGeneration: 0,
  };
  const epoch: Epoch = { number: 1, writerId: random.id(ID_CHARS) };
  const startedAt = context.clock.now();
  const enter = (point: ReadPoint, cloneGroup?: VolumeId): Promise<void> =>
    settled([
      directory.records.enter(child),
      ...firstValues(
        context,
        child,
        epoch,
        { ...from, point },
        { ...expiry, ...(cloneGroup && { cloneGroup }) },
        snapshot,
      ),
      Promise.all([settings, firstMode]).then(([{ mode: _, ...ofParent }, mode]) =>
        directory.settings.create(child.volume, { ...ofParent, ...limit, purpose, ...(mode && { mode }) }),
      ),
    ]);
  const isExact = options.isExact === true || options.volume !== undefined;
  // Each write waits for the previous one, but runs its prepare phase concurrently.
  const pinned = options.pins.pin({ child, from, isExact, enter });
  try {
    await (isUnnamed ? pinned : directory.giveName(child, pinned, options.tenant));
    const isQuick = longestElapsedMs(startedAt, context.clock.now()) < ORPHANS_ARE_OLDER_MS;
    if (!isQuick && (await isCleanedUp(context, child))) throw creationTimedOut(name);
  } catch (error) {
    await options.giveUp(child).catch((cause: unknown) => {
      if (!isTidemarkError(cause)) throw cause;
      context.logger.log('warn', 'cleanup of an incomplete clone is deferred', { name, error: cause });
    });
    if (error instanceof SharedPointGone) return cloneAt({ ...options, isExact: true }, from, name);
    throw error;
  }
  const point = await pinned;
  if (!isUnnamed) context.volumes.noteCreation({ named: child, epoch, parent: point });
  if ((purposeByMode(name, options.mode) ?? purpose ?? 'user') !== 'user')
    for (const listener of context.listeners) listener.onMarked?.(child, PURPOSE_MARKS.auxiliary);
  context.logger.log('info', 'cloned a volume', { from: from.name, lsn: point.lsn, name });
  const isLeftOut = context.backups !== undefined && firstNotesOf(await firstMode).wantsBackup === false;
  return {
    name,
    volume: child.volume,
    from: { ...from, point },
    ...expiry,
    ...(isLeftOut && { isBackedUp: false }),
  };
}

function firstModeOf(options: CloneOptions, ofParent: VolumeLimits): VolumeMode | undefined {
  const { context, mode, maxBytes, expiresInMs: lifetimeMs, isUnnamed, purpose = 'user' } = options;
  if (mode !== undefined || isUnnamed === true) return mode;
  const inherited = maxBytes === undefined ? ofParent : { windowMs: ofParent.windowMs };
  const notes = {
    createdAtMicros: context.clock.now().wallMicros,
    ...(purpose === 'user' &&
      backupNote(context.directory.level, {
        expires: lifetimeMs !== undefined,
        isAsked: options.backup === true,
      })),
  };
  if (lifetimeMs !== undefined) return modeWithOrigin(context, { lifetimeMs, inherited }, notes);
  return { ...STORED_DEFAULT_MODE, features: { origin: { inherited }, ...notes } };
}

/** The mark of the drop may have been forgotten, together with the record. */
async function isCleanedUp({ directory }: ComputeContext, child: NamedVolume): Promise<boolean> {
  if ((await readRetention(directory.registers, child)).dropped) return true;
  return (await directory.records.read(child.volume)) === null;
}

/** Returns the parent's register members, or six newly placed ones if any is draining, lost or removed. */
async function registerMembers(context: ComputeContext, parent: NamedVolume): Promise<readonly NodeId[]> {
  const { directory } = context;
  const { nodes } = directory.cluster;
  const isGood = parent.registerMembers.every(
    (member) => !isOutOfService(directory.cluster, member) && nodes.some(({ nodeId }) => nodeId === member),
  );
  return isGood ? parent.registerMembers : placeSix(nodes, await directory.loads());
}

function firstValues(
  { directory, clock }: ComputeContext,
  child: NamedVolume,
  epoch: Epoch,
  { point, manifest, retention, committedAtMicros }: ResolvedPoint,
  optional: Pick<RetentionValue, 'expiresAtMicros' | 'cloneGroup'>,
  snapshot: string | undefined,
): readonly Promise<unknown>[] {
  const { volume } = child;
  const { registers } = directory;
  const start = { volume, run: toRunId(0), lsn: point.lsn };
  const first: RetentionValue = {
    format: REGISTER_FORMAT,
    volume,
    floor: point.lsn,
    windowMs: retention.windowMs,
    dropped: false,
    pins: snapshot === undefined ? [] : [{ name: SNAPSHOT_PIN_PREFIX + snapshot, point: start }],
    ...optional,
  };
  // A volume's timestamps never decrease, so a clone is the way back from those that a wrong clock put in the future.
  const stamp = committedAtMicros ?? 0;
  const origin = cloneManifest({
    volume,
    epoch,
    parent: manifest,
    at: point,
    lastCommitTimeMicros: stampLeadMicros(stamp, clock.now().wallMicros) > 0 ? 0 : stamp,
  });
  return [
    registers
      .createVolume('retention', volume, placeOf(child), encodeRetention(first))
      .then(({ content }) => {
        // If a cleanup wrote first, the value names no group, so no later cleanup would find the membership.
        if (content.value === null || decodeRetention(content.value).dropped)
          throw creationTimedOut(child.name);
      }),
    registers.createVolume('manifest', volume, placeOf(child), encodeManifest(origin)),
  ];
}

/** Waits for all of `work` before it throws the first failure, so that no write can race with the cleanup. */
async function settled(work: readonly Promise<unknown>[]): Promise<void> {
  const results = await Promise.allSettled(work);
  for (const result of results) if (result.status === 'rejected') throw result.reason;
}
