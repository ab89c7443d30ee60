/**
 * Turns a rebuilt database into a volume.
 *
 * Invariant: one write gives a new volume its name and its tenant, after all else is stored. So no client sees it without
 * its blocks, and a name that has the backup's tenant proves a complete restore. An empty volume that exists
 * gets the blocks before the rows, and the tenant after them.
 */
import { isDeepStrictEqual } from 'node:util';
import { nodeRandom } from '../../../../src/adapters/random.ts';
import { nodeTimers } from '../../../../src/adapters/timers.ts';
import { isTidemarkError, TidemarkError } from '../../../../src/base/errors.ts';
import { readLineageId } from '../lineage/register.ts';
import type { VolumeId } from '../../../../src/log/lsn.ts';
import { type StoredSettings, sqlSettingsOf } from '../../../../src/register/settings.ts';
import {
  isRestricted,
  TENANT_TERM_MS,
  type Tenant,
  tenantFields,
  tenantOf,
  withRevocationsOf,
} from '../../../../src/register/tenant.ts';
import type { NamedVolume } from '../../../cluster/io/directory.ts';
import { pause } from '../../../cluster/io/pause.ts';
import type { VolumeProfile } from '../restore/profile.ts';
import { restoreSettings } from '../restore/settings.ts';
import type { ImportSource, TransferProgress } from '../../../engine/api.ts';
import type { ComputeNode } from '../../../node.ts';
import { modeWithOrigin } from '../../../timelines/origin.ts';
import { isEmpty, loadDatabase, requireNamed } from '../../import/server/load-volume.ts';
import { PURPOSE_MARKS } from '../../../../src/register/purpose.ts';
import { modeOf } from '../../../volumes/modes.ts';

export interface RestoredVolume extends StoredSettings {
  readonly profile: VolumeProfile;
}

export interface RestoreTarget {
  readonly name: string;
  /** The empty volume that had the name when the request began, or null. */
  readonly existing: NamedVolume | null;
  readonly signal: AbortSignal;
  /** The group of a copy, which gets no tenant from the backup. */
  readonly newTenant?: Partial<Tenant> | undefined;
}

/** What a recovery must know about a name. */
export interface NameState {
  readonly clusterId: string;
  /** Null if the name is free. */
  readonly tenantId: VolumeId | null;
  /** True if the name's volume has no tables, and has never had a bound token or a restriction. */
  readonly isUnused: boolean;
  /** The tenant that had a free name, while the cluster remembers it. */
  readonly droppedTenantId: VolumeId | null;
}

export async function readNameState(node: ComputeNode, name: string): Promise<NameState> {
  const { directory } = node;
  const named = await directory.lookup(name);
  return {
    clusterId: await readLineageId(directory),
    tenantId: named && tenantOf(named).id,
    isUnused: named !== null && named.tenant === undefined && (await isEmpty(node, name)),
    droppedTenantId: directory.names.droppedTenant(name)?.id ?? null,
  };
}

/** Returns notes about what the volume did not get. */
export async function installRestored(
  node: ComputeNode,
  target: RestoreTarget,
  restored: RestoredVolume,
  source: ImportSource,
  onProgress: (progress: TransferProgress) => void,
): Promise<readonly string[]> {
  const { name, existing } = target;
  const { foreignKeys, profile } = restored;
  const { tenant, windowMs, origin } = profile;
  if ((tenant?.group ?? tenant?.organization) !== undefined)
    node.directory.level.requireNewFormats(`the group of volume '${name}'`);
  if (existing?.tenant !== undefined && existing.tenant.id !== tenant?.id && isRestricted(tenant))
    throw hasOwnTenant(name);
  if (existing !== null) {
    const blocked = existing.tenant === undefined ? blockedLike(tenant, existing) : null;
    const beforeWrite = (): Promise<void> => blockFirst(node, existing, blocked);
    const { volume } = await loadDatabase(
      node,
      { ...target, foreignKeys, beforeWrite },
      source,
      onProgress,
    ).catch(async (error: unknown) => {
      // The rows may still appear after a commit whose outcome is unknown.
      if (!isTidemarkError(error, 'OUTCOME_UNKNOWN')) await unblockIfEmpty(node, existing, blocked);
      throw error;
    });
    const loaded = await requireNamed(node, name, volume);
    await restoreSettings(restored, (settings) => node.timelines.changeSettings(loaded, settings));
    return [
      ...(await adoptOrigin(node, loaded, profile)),
      ...(await adoptTenant(node, loaded, profile, blocked)),
    ];
  }
  const first = {
    ...sqlSettingsOf(restored),
    ...(windowMs !== undefined && { windowMs }),
    tenant:
      tenant === null
        ? target.newTenant
        : withRevocationsOf(node.directory.names.droppedTenant(name), tenant),
    mode: modeWithOrigin({ random: nodeRandom }, origin),
  };
  if (source.pages === 0) await node.createVolume(name, first);
  else await loadDatabase(node, { ...target, foreignKeys, first }, source, onProgress);
  return [];
}

/** Returns the empty volume's own tenant with the blocks of the restored one, or null if that has none. */
function blockedLike(restored: Tenant | null, existing: NamedVolume): Tenant | null {
  if (restored === null || !(restored.blockReads || restored.blockWrites)) return null;
  const { blockReads, blockWrites, blockReason } = restored;
  return { ...tenantOf(existing), blockReads, blockWrites, blockReason };
}

/** Resolves when every compute node obeys the blocks. */
async function blockFirst(
  node: ComputeNode,
  { name, volume }: NamedVolume,
  blocked: Tenant | null,
): Promise<void> {
  if (blocked === null) return;
  const named = await node.directory.names.change(name, (current) =>
    current.volume === volume && current.tenant === undefined ? { ...current, tenant: blocked } : null,
  );
  if (!isSameState(named.tenant, blocked)) throw hasOwnTenant(name);
  await pause(nodeTimers, TENANT_TERM_MS);
}

/** Lets a restore that has failed be repeated. */
async function unblockIfEmpty(
  node: ComputeNode,
  { name }: NamedVolume,
  blocked: Tenant | null,
): Promise<void> {
  if (blocked === null || !(await isEmpty(node, name))) return;
  await node.directory.names.change(name, ({ tenant, ...rest }) =>
    isSameState(tenant, blocked) ? rest : null,
  );
}

function isSameState(tenant: Tenant | undefined, blocked: Tenant | null): boolean {
  return (
    tenant !== undefined && blocked !== null && isDeepStrictEqual(tenantFields(tenant), tenantFields(blocked))
  );
}

function hasOwnTenant(name: string): TidemarkError {
  return new TidemarkError(
    'VOLUME_EXISTS',
    `the empty volume '${name}' has tokens or restrictions of its own, and cannot take the backup's blocks and protection`,
    { nextStep: 'Drop it and repeat the command, or restore the backup under another name.' },
  );
}

/** Links a volume that existed before the restore to its former source and clones, unless it has links of its own. */
async function adoptOrigin(
  node: ComputeNode,
  { name, volume }: NamedVolume,
  { origin }: VolumeProfile,
): Promise<readonly string[]> {
  if (origin.first === undefined) return [];
  const opened = await node.volume(name);
  const { features } = modeOf(opened);
  if (opened.log.volume !== volume || Object.keys(features).some((key) => key !== 'createdAtMicros'))
    return ['the target has a history of its own, so no reset links it to a former source or clone'];
  const adoptedAtMicros = node.clock.now().wallMicros;
  await node.modes.update(opened, { features: { ...features, origin: { ...origin, adoptedAtMicros } } });
  node.features.backup?.volumes.onChanged(name);
  return [];
}

/** Gives the tenant to a volume that existed before the restore, unless that has a tenant of its own. */
async function adoptTenant(
  node: ComputeNode,
  loaded: NamedVolume,
  profile: VolumeProfile,
  blocked: Tenant | null,
): Promise<readonly string[]> {
  const { tenant, windowMs } = profile;
  if (tenant === null) return [];
  const { name, volume } = loaded;
  if (windowMs !== undefined) await node.timelines.setWindow(loaded, windowMs);
  const named = await node.directory.names.change(name, (current) =>
    current.volume === volume && (current.tenant === undefined || isSameState(current.tenant, blocked))
      ? { ...current, tenant }
      : null,
  );
  if (named.tenant?.id !== tenant.id)
    return ['the id, bound tokens, blocks and protection are not restored, because the target has its own'];
  // The tenant of the empty volume was no customer, and so is not listed as a dropped one.
  if (tenantOf(loaded).id !== tenant.id)
    for (const listener of node.listeners) listener.onMarked?.(loaded, PURPOSE_MARKS.auxiliary);
  return [];
}
