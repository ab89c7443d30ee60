/**
 * Checks a store's write-ahead logs. Batches are numbered consecutively across all logs, so everything before
 * the first gap or fault is a state that the store really had. The rest can be discarded as if lost in a
 * crash, because the journal has whatever of it was acknowledged.
 *
 * LevelDB does not sync a log when it moves on to the next. A power failure may keep the end of the newer log
 * but not of the older, or lose pages in the middle of either. LevelDB would silently skip such gaps.
 */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { isTidemarkError } from '../../../src/base/errors.ts';
import { readLog } from './log-format.ts';
import type { StoreListing } from '../store-listing.ts';
import type { StoreVersion } from './version-edits.ts';
import { type WriteBatch, decodeWriteBatch } from './write-batch.ts';

export interface SurveyedLog {
  readonly path: string;
  readonly batches: readonly WriteBatch[];
  /** The length to truncate the log to, so that it is a state the store really had, or null if it is fine. */
  readonly keepBytes: number | null;
}

/** No batch has this sequence, so expecting it rejects every following batch. */
const NO_SEQUENCE = 0;

/** Checks the live write-ahead logs and returns them, oldest first. */
export async function surveyLogs(
  { directory, logs }: StoreListing,
  version: StoreVersion | null,
  findings: string[],
): Promise<readonly SurveyedLog[]> {
  const live = [...logs.keys()]
    .filter((number) => version === null || number >= version.firstLog || number === version.previousLog)
    .sort((a, b) => a - b);
  const surveyed: SurveyedLog[] = [];
  let next: number | null = null;
  for (const number of live) {
    const name = logs.get(number) as string;
    const { fault, ...log } = await readBatches(join(directory, name), next);
    if (fault !== null) findings.push(`write-ahead log ${name}: ${fault}; truncated at that point`);
    surveyed.push(log);
    // Without a MANIFEST, the list may include obsolete logs whose sequences are not consecutive.
    if (version !== null) next = sequenceAfter(log.batches) ?? next ?? NO_SEQUENCE;
  }
  return surveyed;
}

/** Reads a log's batches. `expected` is the sequence of its first batch, or null to accept any. */
async function readBatches(
  path: string,
  expected: number | null,
): Promise<SurveyedLog & { readonly fault: string | null }> {
  const batches: WriteBatch[] = [];
  let wholeBytes = 0;
  const cut = (fault: string | null) => ({ path, batches, keepBytes: wholeBytes, fault });
  try {
    const { records, keepBytes, damage } = readLog(await readFile(path));
    for (const { data, endsAt } of records) {
      const batch = decodeWriteBatch(data);
      const next = sequenceAfter(batches) ?? expected ?? batch.sequence;
      if (batch.sequence !== next) {
        // A gap at the start of a log means that the previous log has lost its end.
        const isBeginning = batches.length === 0;
        return cut(isBeginning ? null : `found batch ${batch.sequence} instead of batch ${next}`);
      }
      batches.push(batch);
      wholeBytes = endsAt;
    }
    return { path, batches, keepBytes, fault: damage };
  } catch (error) {
    return cut(isTidemarkError(error) ? error.message : `cannot be read (${(error as Error).message})`);
  }
}

function sequenceAfter(batches: readonly WriteBatch[]): number | null {
  const last = batches.at(-1);
  return last === undefined ? null : last.sequence + last.entries.length;
}

/** Returns whether the logs have no batches and no damage that could hide any. */
export async function areLogsEmpty(listing: StoreListing): Promise<boolean> {
  const findings: string[] = [];
  const logs = await surveyLogs(listing, null, findings);
  return findings.length === 0 && logs.every(({ batches }) => batches.length === 0);
}
