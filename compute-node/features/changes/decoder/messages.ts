/** The messages between a change stream on the main thread and its decoder's thread. */
import type { MessagePort } from 'node:worker_threads';
import type { State } from '../../../../src/backup/piece.ts';
import { type ErrorCode, isTidemarkError, TidemarkError } from '../../../../src/base/errors.ts';
import type { ScratchLimits } from '../../../engine/scratch/scratch-space.ts';
import type { BudgetSlot } from '../../../engine/wasm/memory-budget.ts';
import type { ChangeCursor } from '../format/cursor.ts';
import type { ChangeFormat } from '../format/encoder.ts';

/** The thread blocks on `signal` while it waits for a `PagesReply` on `pagesPort`. */
export interface DecoderSetup {
  readonly pagesPort: MessagePort;
  readonly signal: Int32Array;
  readonly scratchLimits: ScratchLimits;
  readonly memory: BudgetSlot;
}

export interface StreamStart {
  readonly kind: 'start';
  readonly volumeName: string;
  readonly cursor: ChangeCursor;
  readonly tables: readonly string[] | null;
  /** The named tables that must exist at the cursor. */
  readonly requiredTables?: readonly string[];
  /** If true, raw indexes are left out, even if they are named. */
  readonly isOfClone?: boolean;
  readonly format: ChangeFormat;
}

/** The thread responds to each task with one `DecoderOutput`, and to each `more` with the next one. */
export type DecoderTask =
  | StreamStart
  /** Reads the rest of the snapshot, if the stream started inside one. */
  | { readonly kind: 'snapshot' }
  /** `steps` is encoded as in src/backup/steps.ts. */
  | { readonly kind: 'commits'; readonly steps: Uint8Array }
  | { readonly kind: 'opening'; readonly state: State }
  | {
      readonly kind: 'jump';
      readonly cause: 'write' | 'backtrack' | 'switch';
      /** The volume that has the name after a switch. */
      readonly volume?: ChangeCursor['volume'];
      readonly state: State;
      readonly pages: Uint32Array;
      /** True if one commit wrote exactly these pages. */
      readonly isCommit?: boolean;
    };

export type ToDecoder = DecoderTask | { readonly kind: 'more' };

export interface DecoderOutput {
  readonly kind: 'output';
  /** Whole lines. */
  readonly bytes: Uint8Array;
  /** The position after the last complete commit. */
  readonly cursor: ChangeCursor;
  /** True if lines of a later commit have been sent. */
  readonly isInCommit: boolean;
  /** True if the task has more output. */
  readonly hasMore: boolean;
  /** What the format could not represent in the commit that ends at `cursor`. It ends the stream. */
  readonly problem: string | null;
}

export interface DecoderFailure {
  readonly kind: 'failure';
  readonly code: ErrorCode;
  readonly message: string;
  readonly nextStep: string | undefined;
}

export type FromDecoder =
  | DecoderOutput
  | DecoderFailure
  | { readonly kind: 'read-pages'; readonly lsn: number; readonly pages: readonly number[] };

/** `bytes` holds the requested pages in order, with zeros for a page that was never written. */
export type PagesReply = { readonly kind: 'pages'; readonly bytes: Uint8Array };

export function failureOf(error: unknown): DecoderFailure {
  if (isTidemarkError(error))
    return { kind: 'failure', code: error.code, message: error.message, nextStep: error.nextStep };
  const message = `the change decoder failed: ${error instanceof Error ? error.message : String(error)}`;
  return { kind: 'failure', code: 'INTERNAL', message, nextStep: undefined };
}

export function errorOfFailure({ code, message, nextStep }: DecoderFailure): TidemarkError {
  return new TidemarkError(code, message, nextStep === undefined ? {} : { nextStep });
}
