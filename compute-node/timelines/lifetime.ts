/**
 * Decides what a volume is for, and whether it goes by itself. Expiry, the removal of leftover copies, lists and backups
 * all ask here, so a volume that a user keeps also gets a backup.
 */
import { namingOf } from '../../src/register/deployment.ts';
import { type Purpose, purposeByName } from '../../src/register/purpose.ts';
import type { RetentionValue, SettingsValue } from '../../src/register/values.ts';
import { SNAPSHOT_PIN_PREFIX } from '../../src/timeline/resolve-point-in-time.ts';
import { firstNotesOf } from '../../src/register/mode.ts';
import { originOf, purposeByMode } from './origin.ts';
import { isClonePin, isSnapshotPin } from './pins/pins.ts';

/** A fact that is left out keeps nothing, except that a volume without `retention` has no expiry. */
export interface LifetimeFacts {
  /** It stands in for the purpose of a volume from before level 8. Leave it out where a wrong guess would delete data. */
  readonly name?: string;
  readonly settings?: Pick<SettingsValue, 'mode' | 'purpose'>;
  readonly retention?: Pick<RetentionValue, 'expiresAtMicros' | 'pins'> | null;
  readonly isProtected?: boolean | undefined;
}

export interface Lifetime {
  readonly purpose: Purpose;
  /** True if Tidemark made the volume for itself. This depends only on facts that never change. */
  readonly beganAsCopy: boolean;
  /** True for such a copy until a user adopts it by removing its expiry. */
  readonly isCopy: boolean;
  /** True if the volume has an expiry, and nothing keeps it beyond that. */
  readonly expires: boolean;
  /** True for a copy that no user keeps. A keeper is temporary while it stays only for the snapshot that it holds. */
  readonly isTemporary: boolean;
  /**
   * True for a user's clone that was made to expire without a backup, and that no user keeps. Its own clones do not
   * count, because their backups have all that they inherit.
   */
  readonly isThrowaway: boolean;
}

export function lifetimeOf({
  name = '',
  settings = {},
  retention,
  isProtected = false,
}: LifetimeFacts): Lifetime {
  const { mode, purpose = purposeByName(name) } = settings;
  const { keeps } = originOf(mode);
  const beganAsCopy = purpose !== 'user' || keeps !== undefined;
  const hasExpiry = retention?.expiresAtMicros !== undefined;
  const isManaged = mode !== undefined && (mode.kind !== 'writable' || mode.manager !== null);
  const mayExpire = hasExpiry && !isProtected && !isManaged;
  const pins = retention?.pins.filter((pin) => isSnapshotPin(pin) || isClonePin(pin)) ?? [];
  // The clones of a keeper are clones of its snapshot.
  const usersPins = pins.filter(
    (pin) => keeps === undefined || (isSnapshotPin(pin) && pin.name !== SNAPSHOT_PIN_PREFIX + keeps.snapshot),
  );
  // The side that a deployment has replaced holds the past of a volume that stays.
  const skipsBackup = firstNotesOf(mode).wantsBackup === false && namingOf(mode) === null;
  return {
    purpose: purposeByMode(name, mode) ?? (hasExpiry || settings.purpose === undefined ? purpose : 'user'),
    beganAsCopy,
    isCopy: beganAsCopy && hasExpiry,
    expires: mayExpire && pins.length === 0,
    isTemporary: beganAsCopy && mayExpire && usersPins.length === 0,
    isThrowaway: skipsBackup && mayExpire && !pins.some(isSnapshotPin),
  };
}
