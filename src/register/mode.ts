/**
 * A volume's mode says who may write to it. It is a field of the volume's settings, and a primary reads it
 * after each takeover (compute-node/volumes/modes.ts).
 */
import { TidemarkError } from '../base/errors.ts';

/**
 * - writable: clients write.
 * - secondary: a copy in another region, to which only replication writes.
 * - following: one side of a deployment, to which only the applier writes.
 * - frozen: nothing is written, and strong reads wait, because a successor may already be writing.
 */
export const MODE_KINDS = ['writable', 'secondary', 'following', 'frozen'] as const;
export type ModeKind = (typeof MODE_KINDS)[number];

export interface VolumeMode {
  /** Every change generates a new id, which the next change compares. */
  readonly id: string;
  readonly kind: ModeKind;
  /** The feature that manages the volume, or null. A managed volume cannot be dropped, even if writable. */
  readonly manager: ModeManager | null;
  /** Each feature's own state, as JSON, under the feature's name. */
  readonly features: Readonly<Record<string, unknown>>;
}

/** The text of refusals. */
export interface ModeManager {
  /** Completes "the volume …", as in "follows 'main' in a deployment". */
  readonly role: string;
  readonly nextStep: string;
}

/** The mode of a volume whose mode was never changed. */
export const DEFAULT_MODE: VolumeMode = { id: '', kind: 'writable', manager: null, features: {} };

/** The default mode in a form that can be stored, to carry notes in `features`. A stored id cannot be empty. */
export const STORED_DEFAULT_MODE: VolumeMode = { ...DEFAULT_MODE, id: 'default' };

/** Returns the id that a change compares, which is the same for every form of the default mode. */
export function modeIdOf(mode: Pick<VolumeMode, 'id'> = DEFAULT_MODE): string {
  return mode.id === STORED_DEFAULT_MODE.id ? DEFAULT_MODE.id : mode.id;
}

export function isDefaultMode(mode: Pick<VolumeMode, 'id'> | undefined): boolean {
  return modeIdOf(mode) === DEFAULT_MODE.id;
}

/** Returns the error for an operation that the mode forbids. `what` completes "volume 'x' cannot …". */
export function modeRefusal(name: string, { kind, manager }: VolumeMode, what: string): TidemarkError {
  const role = manager?.role ?? `is ${kind}`;
  return new TidemarkError('WRONG_MODE', `volume '${name}' cannot ${what}, because it ${role}`, {
    nextStep: manager?.nextStep ?? 'Retry once the volume is writable.',
  });
}

export function requireWritable(name: string, mode: VolumeMode, what: string): void {
  if (mode.kind !== 'writable') throw modeRefusal(name, mode, what);
}

/** What a volume's creation notes in `features`. Unlike its origin, none of this passes to a restored volume. */
export interface FirstNotes {
  /** The volume's first run opens only at its first use, which may be much later. */
  readonly createdAtMicros?: number | undefined;
  /** False for a clone that was made to expire and gets no backup. True if a user has asked for one. */
  readonly wantsBackup?: boolean | undefined;
}

export function firstNotesOf(mode: VolumeMode | undefined): FirstNotes {
  return mode?.features ?? {};
}

/**
 * Returns the note for a user's new clone. Below level 12, a node of 0.9.0 may back the clone up, and a backup that
 * only some of its primaries continue would restore old rows.
 */
export function backupNote(
  level: { readonly hasNewFormats: boolean },
  { expires, isAsked }: { readonly expires: boolean; readonly isAsked: boolean },
): FirstNotes {
  if (isAsked) return { wantsBackup: true };
  return expires && level.hasNewFormats ? { wantsBackup: false } : {};
}
