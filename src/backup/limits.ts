/** Defines all backup limits with their units and reasons. The simulator passes smaller values. */
import { MIB } from '../base/limits.ts';

export const DAY_MS = 24 * 3_600_000;

export interface BackupLimits {
  /** How far back every point in time stays restorable, and how long a dropped volume does. */
  readonly keepMs: number;
  /** How long a commit waits to share an upload with later ones. Object stores charge per request. */
  readonly intervalMs: number;
  /** The interval between trial restores of a volume. 0 disables them. */
  readonly verifyMs: number;
  /** A log piece of this size is uploaded immediately and is not merged further. */
  readonly pieceBytes: number;
  /** The number of pages per object. Hashing and encrypting a megabyte causes no noticeable stall. */
  readonly partPages: number;
  /** The most log per volume that is buffered for upload, within the node's budget. Any excess is fetched from storage nodes later. */
  readonly backlogBytes: number;
  /** A commit with more records is not fetched from the log. The backup copies the pages that it changed. */
  readonly maxPulledRecords: number;
  /** This many small log pieces are merged into one, so that listings and restores need few requests. */
  readonly mergePieces: number;
  /** Less log than this replays quickly, so it never triggers a new base copy, however small the base. */
  readonly minLogBytes: number;
  /** The interval between checks for pending backup work on a volume that is being written. */
  readonly roundMs: number;
  /** The interval between listings of such a volume's backup, which reveal lost and expired objects. */
  readonly surveyMs: number;
  /** The interval between inspections of a backup whose volume is not written. Each takes up to eight requests. */
  readonly restMs: number;
  /** The interval between scans for volumes that have no primary and whose backup is behind. */
  readonly sweepMs: number;
  /** The interval between footprints during uploads, and between signs of life in a store that another cluster uses. It may be infinite. */
  readonly lifeMs: number;
  /** The delay before a retry. */
  readonly retryMs: number;
  /** How long a drop, a restore or the end of an epoch waits for the store. */
  readonly timeoutMs: number;
}

export const DEFAULT_BACKUP_LIMITS: BackupLimits = {
  keepMs: 35 * DAY_MS,
  intervalMs: 500,
  verifyMs: 7 * DAY_MS,
  pieceBytes: 4 * MIB,
  partPages: 256,
  backlogBytes: 64 * MIB,
  maxPulledRecords: 8_192,
  mergePieces: 32,
  minLogBytes: 64 * MIB,
  roundMs: 10_000,
  surveyMs: 3_600_000,
  restMs: 7 * DAY_MS,
  sweepMs: 30_000,
  lifeMs: 10_000,
  retryMs: 1_000,
  timeoutMs: 5_000,
};
