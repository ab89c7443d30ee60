/** Every bound of backups: name, unit, reason. The simulator passes smaller ones. */
import { MIB } from '../base/limits.ts';

export const DAY_MS = 24 * 3_600_000;

export interface BackupLimits {
  /** How far back every moment stays restorable, and for how long a dropped volume does. */
  readonly keepMs: number;
  /** How long a commit waits for others to share its upload: stores charge by the request. */
  readonly intervalMs: number;
  /** Between two trial restores of a volume; 0: none. */
  readonly verifyMs: number;
  /** A piece of log is uploaded at once when it has this size, and is merged no further. */
  readonly pieceBytes: number;
  /** Pages in one object: a megabyte is hashed and encrypted without anybody noticing. */
  readonly partPages: number;
  /** Log of one volume that waits in memory for the store. More is fetched from the storage nodes later. */
  readonly backlogBytes: number;
  /** So many small pieces of log become one, so that a listing and a restore take few requests. */
  readonly mergePieces: number;
  /** Less log than this is replayed in no time, however small the base. */
  readonly minLogBytes: number;
  /** Between two looks at what an open volume's backup needs. */
  readonly roundMs: number;
  /** Between two listings of it: they show what the store has lost, and what has expired. */
  readonly surveyMs: number;
  /** Between two looks for volumes that nobody holds and whose backup is behind. */
  readonly sweepMs: number;
  /** Pause after a failure. */
  readonly retryMs: number;
  /** How long a drop, a restore or the end of a term waits for the store. */
  readonly patienceMs: number;
}

export const DEFAULT_BACKUP_LIMITS: BackupLimits = {
  keepMs: 35 * DAY_MS,
  intervalMs: 500,
  verifyMs: 7 * DAY_MS,
  pieceBytes: 4 * MIB,
  partPages: 256,
  backlogBytes: 64 * MIB,
  mergePieces: 32,
  minLogBytes: 64 * MIB,
  roundMs: 10_000,
  surveyMs: 3_600_000,
  sweepMs: 30_000,
  retryMs: 1_000,
  patienceMs: 5_000,
};
