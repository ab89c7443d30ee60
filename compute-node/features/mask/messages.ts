/** The messages to and from the threads that mask or scrub a copy of a database. */
import type { ScratchKey } from '../../../src/adapters/encryption/scratch-file.ts';
import type { ErrorCode } from '../../../src/base/errors.ts';
import type { EngineLimits } from '../../engine/api.ts';

/** The setup of a thread that masks a database, and then exits. */
export interface MaskSetup {
  readonly kind: 'mask';
  /** The scratch file with the database, which the mask changes. */
  readonly original: ScratchKey & { readonly path: string };
  /** The scratch file for the result. */
  readonly masked: { readonly path: string; readonly key: Uint8Array };
  readonly sql: string;
  /** The places that may keep removed values, as the refusal names them. */
  readonly accepted: readonly string[];
  readonly foreignKeys: boolean;
  readonly scratchLimits: Pick<EngineLimits, 'tempDirectory' | 'tempBytes'>;
}

/** The setup of a thread that scrubs the raw indexes of a clone's copy in place, and then exits. */
export interface ScrubSetup extends Pick<MaskSetup, 'original' | 'scratchLimits'> {
  readonly kind: 'scrub';
}

/** The only response of either thread. */
export type MaskResult =
  | { readonly kind: 'masked'; readonly pages: number; readonly warnings: readonly string[] }
  | {
      readonly kind: 'refused';
      readonly code: ErrorCode;
      readonly message: string;
      readonly nextStep: string;
    };
