/** The messages to and from the thread that checks a database file. */
import type { ScratchKey } from '../../../src/adapters/encryption/scratch-file.ts';
import type { ErrorCode } from '../../../src/base/errors.ts';
import type { ImportChoices } from '../../engine/api.ts';
import type { Patches } from './patches.ts';
import type { SqliteVersion } from '../../engine/database-file/sqlite-stamp.ts';

/**
 * The start data of a worker that checks a database file before an import and converts it if necessary. The
 * file itself is not modified.
 */
export interface CheckSetup extends ImportChoices {
  readonly kind: 'check';
  readonly filePath: string;
  /** The key of a scratch file, or null for an ordinary file. */
  readonly scratch: ScratchKey | null;
  /** The scratch file for the converted database, or null if no conversion is needed. */
  readonly convertTo: { readonly path: string; readonly key: Uint8Array } | null;
  /** The SQLite that the cluster runs, which is the newest if absent. */
  readonly sqlite?: SqliteVersion | undefined;
  /** If true, all indexes are verified against their tables, and none is rebuilt. */
  readonly isThorough?: boolean;
  /** The total size of the indexes that may be rebuilt. By default, it follows from the memory. */
  readonly maxRebuiltBytes?: number;
}

/** The check worker's only response. */
export type CheckResult =
  | {
      readonly kind: 'fits';
      /** The SQLite with which the stored values agree. */
      readonly sqlite: SqliteVersion;
      readonly pages: number;
      /** The changes to overlay on the file's pages. */
      readonly patches: Patches;
      /** Warnings for the user about what will not work after the import. */
      readonly notes: readonly string[];
      /** The notes about rows that break their table's declaration. They also apply to a restore. */
      readonly rowWarnings: readonly string[];
      /** The notes about what can make a query's result wrong, which only a restore leaves unrepaired. */
      readonly wrongResults: readonly string[];
    }
  | {
      readonly kind: 'refused';
      readonly code: ErrorCode;
      /** The reason for the refusal, worded to follow the file's name. */
      readonly why: string;
      readonly nextStep: string;
    };
