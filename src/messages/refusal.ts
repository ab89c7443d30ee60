/** A protocol-level error that a storage node returns in place of a result. */
import type { ErrorCode } from '../base/errors.ts';
import type { Epoch } from '../log/epoch.ts';

export interface Refusal {
  readonly code: ErrorCode;
  readonly message: string;
  readonly promised: Epoch | null;
  /** The metadata's place (src/register/metadata.ts), if the request named an older one. */
  readonly metadata?: Uint8Array | undefined;
}
