/** Reads the metadata that a backup needs from its volume's registers. */
import { isDeepStrictEqual } from 'node:util';
import type { VolumeId } from '../../../../src/log/lsn.ts';
import type { RetentionValue, SettingsValue, SkewedPeriod } from '../../../../src/register/values.ts';
import { SNAPSHOT_PIN_PREFIX } from '../../../../src/timeline/resolve-point-in-time.ts';
import { deploymentOf, namingOf } from '../../../../src/register/deployment.ts';
import type { VolumeMode } from '../../../../src/register/mode.ts';
import { sqlSettingsOf } from '../../../../src/register/settings.ts';
import type { NamedVolume, VolumeDirectory } from '../../../cluster/io/directory.ts';
import { volumeDropped } from '../../../log/write/writer-errors.ts';
import { readRetention } from '../../../cluster/io/volume-registers.ts';
import { isSnapshotPin } from '../../../timelines/pins/pins.ts';
import type { BackupLabel, VolumeFacts } from '../archive/label.ts';
import { tenantOf } from '../../../../src/register/tenant.ts';
import { originOf } from '../../../timelines/origin.ts';

/** Rejects with VOLUME_DROPPED after a drop, which removes snapshots that the backup must keep. */
export async function readFacts(directory: VolumeDirectory, named: NamedVolume): Promise<VolumeFacts> {
  const [retention, settings, skewedPeriods] = await Promise.all([
    readRetention(directory.registers, named),
    directory.settings.read(named.volume),
    directory.skewedPeriods.read(named.volume),
  ]);
  if (retention.dropped) throw volumeDropped(named.name);
  return {
    ...factsOf(retention, settings, skewedPeriods),
    ...tenantFacts(directory, named.name, retention, settings),
  };
}

/** Returns the metadata as of the listing's last refresh, or null if the volume is dropped or not listed yet. */
export function listedFacts(directory: VolumeDirectory, volume: VolumeId): VolumeFacts | null {
  const { listing, skewedPeriods } = directory;
  const retention = listing.retention(volume);
  if (retention === null || retention.dropped) return null;
  const settings = directory.settings.listed(volume);
  return {
    ...factsOf(retention, settings, skewedPeriods.cached.get(volume) ?? []),
    ...tenantFacts(directory, listing.named(volume)?.name ?? '', retention, settings),
  };
}

/** The table of names may be behind, which does no harm, because a restore takes the highest version. */
function tenantFacts(
  directory: VolumeDirectory,
  name: string,
  retention: RetentionValue,
  settings: SettingsValue,
): Partial<VolumeFacts> {
  const { names } = directory.listing;
  const named = names.get(backupNameOf(name, settings.mode));
  return {
    ...lifeFacts(retention, settings),
    ...(named?.volume === settings.volume && {
      tenant: { version: names.versionOf(named.name), state: tenantOf(named) },
    }),
  };
}

/** Returns the facts that do not depend on the name. */
export function lifeFacts(
  { windowMs, expiresAtMicros }: RetentionValue,
  { volume, mode }: SettingsValue,
): Partial<VolumeFacts> {
  const origin = originOf(mode);
  return {
    ...(origin.adoptedAtMicros !== undefined && { ancestry: { first: volume, ...origin } }),
    windowMs,
    hasExpiry: expiresAtMicros !== undefined,
    isManaged: mode?.manager != null,
  };
}

export function hasFacts(label: BackupLabel, facts: VolumeFacts): boolean {
  const stored = { ...label, ...sqlSettingsOf(label) };
  // The version also rises when the volume's registers move.
  const same = isDeepStrictEqual(label.tenant?.state, facts.tenant?.state) &&
    label.tenant && { tenant: label.tenant };
  return isDeepStrictEqual({ ...stored, ...facts, ...same }, stored);
}

export function factsOf(
  { pins }: RetentionValue,
  settings: SettingsValue,
  skewedPeriods: readonly SkewedPeriod[],
): VolumeFacts {
  const snapshots = pins
    .filter(isSnapshotPin)
    .map(({ name, point }) => ({ name: name.slice(SNAPSHOT_PIN_PREFIX.length), lsn: point.lsn }));
  const { mode } = settings;
  const periods = namingOf(mode)?.periods;
  // A green that was kept as an ordinary volume has a backup of its own.
  const isShared = periods !== undefined && (periods.length > 0 || deploymentOf(mode) !== null);
  const namePeriods =
    periods?.map(({ from, to }) => ({ fromMicros: from?.micros ?? 0, toMicros: to?.micros ?? null })) ?? [];
  return {
    ...sqlSettingsOf(settings),
    snapshots,
    ...(skewedPeriods.length === 0 ? {} : { skewedSpans: skewedPeriods }),
    ...(isShared ? { namePeriods } : {}),
  };
}

/** Both volumes of a deployment are backed up under the name that clients use. */
export function backupNameOf(name: string, mode: VolumeMode | undefined): string {
  return deploymentOf(mode)?.name ?? name;
}
