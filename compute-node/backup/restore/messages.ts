/** What the thread that rebuilds a database (worker.ts) is given, and what it says. */
import type { State } from '../../../src/backup/piece.ts';
import type { ErrorCode } from '../../../src/base/errors.ts';
import type { RestoreWish } from './choose.ts';

export interface RebuildSetup {
  readonly url: string;
  /** The newest first. */
  readonly masterKeys: readonly Uint8Array[];
  readonly wish: RestoreWish;
  /** What a while ago is counted from. */
  readonly nowMicros: number;
  readonly path: string;
  /** null: a plain file. */
  readonly scratchKey: Uint8Array | null;
  readonly isChecked: boolean;
  /** Also read the pieces that this state does not need, and report those that are damaged. */
  readonly readsAll: boolean;
}

/** `done` and `total` are bytes. */
export interface RestoreProgress {
  readonly phase: 'reading' | 'checking' | 'sending' | 'writing';
  readonly done: number;
  readonly total: number;
}

export interface RebuiltState {
  readonly id: string;
  readonly state: State;
  readonly sizeBytes: number;
  readonly foreignKeys: boolean;
  /** What who asked should know, in sentences. */
  readonly notes: readonly string[];
}

export type FromRebuild =
  | { readonly kind: 'progress'; readonly progress: RestoreProgress }
  /** `piece` null: one is missing that the store does not list. */
  | { readonly kind: 'damaged'; readonly piece: string | null; readonly why: string }
  | { readonly kind: 'done'; readonly rebuilt: RebuiltState }
  | {
      readonly kind: 'failed';
      readonly code: ErrorCode;
      readonly message: string;
      readonly nextStep: string | undefined;
    };
