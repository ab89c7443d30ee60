/** Checks the store before every opening, and logs the amount read, the speed and the findings. */
import type { Logger } from '../../../src/adapters/logger.ts';
import { MIB } from '../../../src/base/limits.ts';
import type { Clock } from '../../../src/env/env.ts';
import type { KeyRange } from '../../core/api/effects.ts';
import { SuspectRanges } from './suspect-ranges.ts';
import { repairStore } from './store-repair.ts';
import type { UncheckedTables } from './unchecked-tables.ts';

/** Progress is logged each time this much more has been checked. */
const REPORT_EVERY_BYTES = 256 * MIB;

export interface CheckedStore {
  readonly findings: readonly string[];
  readonly suspectRanges: readonly KeyRange[];
  readonly unchecked: UncheckedTables | null;
  /** Deletes the record of suspect key ranges once they are repaired, so the next start ignores them. */
  settle(): void;
}

export interface CheckOptions {
  /** True if a store existed before. */
  readonly isExpected: boolean;
  /** The tables of a larger part are checked after it has opened. By default, all are checked first. */
  readonly deferAboveBytes?: number | undefined;
  readonly logger: Logger;
  readonly clock: Clock;
  readonly onProgress: (checkedBytes: number, totalBytes: number) => void;
}

/** Checks and repairs the store in `directory`. It is safe to open afterwards, if `unchecked` confirms the reads. */
export async function checkedStore(
  directory: string,
  { isExpected, deferAboveBytes, logger, clock, onProgress }: CheckOptions,
): Promise<CheckedStore> {
  const startedMs = clock.now().monotonicMs;
  const mibPerSecond = (bytes: number): number =>
    Math.round(bytes / MIB / Math.max(0.001, (clock.now().monotonicMs - startedMs) / 1_000));
  let loggedBytes = 0;
  const repaired = await repairStore(directory, {
    isExpected,
    deferAboveBytes,
    onProgress: (checkedBytes, totalBytes) => {
      onProgress(checkedBytes, totalBytes);
      if (checkedBytes - loggedBytes < REPORT_EVERY_BYTES) return;
      loggedBytes = checkedBytes;
      logger.log('info', 'checking the store', {
        checkedMib: Math.round(checkedBytes / MIB),
        totalMib: Math.round(totalBytes / MIB),
        mibPerSecond: mibPerSecond(checkedBytes),
      });
    },
  });
  const { findings, suspectRanges, checkedBytes, isSalvaged, unchecked } = repaired;
  logger.log(findings.length === 0 ? 'info' : 'warn', 'finished checking the store', {
    mib: Math.round(checkedBytes / MIB),
    mibPerSecond: mibPerSecond(checkedBytes),
    findings: findings.length,
    doubts: suspectRanges.length,
    salvaged: isSalvaged,
    deferred: unchecked !== null,
  });
  return {
    findings,
    suspectRanges,
    unchecked,
    settle: () => {
      // If this fails, the next start merely finds the suspect ranges again.
      SuspectRanges.beside(directory)
        .clear()
        .catch((error: Error) =>
          logger.log('warn', 'could not clear the record of repaired suspect ranges', { error }),
        );
    },
  };
}
