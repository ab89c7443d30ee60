/** Defines the input and the messages of the worker thread that rebuilds a database (worker.ts). */
import type { State } from '../../../../src/backup/piece.ts';
import type { ErrorCode } from '../../../../src/base/errors.ts';
import type { StoredSettings } from '../../../../src/register/settings.ts';
import type { RestoreSelection } from './choose.ts';
import type { VolumeProfile } from './profile.ts';

export interface RebuildSetup extends Assembly {
  readonly url: string;
  /** The master keys, newest first. */
  readonly masterKeys: readonly Uint8Array[];
  /** The reference time for a relative point in time such as `-15m`. */
  readonly nowMicros: number;
}

export interface Assembly {
  readonly selection: RestoreSelection;
  /** True if the result becomes a volume with the backup's name, and so gets its tenant. */
  readonly isOwnName: boolean;
  readonly path: string;
  /** The key that encrypts the file at `path`, or null for an unencrypted file. */
  readonly scratchKey: Uint8Array | null;
  readonly isChecked: boolean;
  /** Also read the pieces that this state does not need, and report those that are damaged. */
  readonly readsAll: boolean;
  /** True if the result is thrown away. */
  readonly isTrial?: boolean | undefined;
}

/** `done` and `total` are bytes. */
export interface RestoreProgress {
  readonly phase: 'reading' | 'checking' | 'sending' | 'writing';
  readonly done: number;
  readonly total: number;
}

export interface RebuiltState extends StoredSettings {
  readonly id: string;
  readonly state: State;
  readonly sizeBytes: number;
  /** Warnings for the user, as sentences. */
  readonly notes: readonly string[];
}

export interface Rebuilt extends RebuiltState {
  readonly profile: VolumeProfile;
}

export type FromRebuild =
  | { readonly kind: 'progress'; readonly progress: RestoreProgress }
  /** `piece` is null if the damage is not in a listed piece. */
  | { readonly kind: 'damaged'; readonly piece: string | null; readonly why: string }
  | { readonly kind: 'done'; readonly rebuilt: Rebuilt }
  | {
      readonly kind: 'failed';
      readonly code: ErrorCode;
      readonly message: string;
      readonly nextStep: string | undefined;
    };
