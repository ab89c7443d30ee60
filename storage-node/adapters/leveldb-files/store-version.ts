/**
 * Finds the MANIFEST that describes a store. CURRENT decides, as in LevelDB's own recovery.
 *
 * On each open, LevelDB writes and syncs a new MANIFEST, renames a .dbtmp file that names it to CURRENT, and
 * deletes the files that only the old MANIFEST needed. A power failure can therefore leave a newer MANIFEST,
 * empty, truncated or complete, next to the valid one.
 *
 * LevelDB syncs the rename only with the next MANIFEST edit. If the file system kept the deletions but not
 * the rename, the .dbtmp file still exists and files of the old MANIFEST are missing. The newer one is then
 * valid.
 */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { formatFault } from './byte-reader.ts';
import { readLog } from './log-format.ts';
import type { StoreListing } from '../store-listing.ts';
import { areLogsEmpty } from './store-logs.ts';
import { type StoreVersion, replayVersionEdits } from './version-edits.ts';

interface Manifest {
  readonly name: string;
  readonly path: string;
  readonly version: StoreVersion;
  /** The length of the valid part if a truncated edit follows it, or null if the whole file is valid. */
  readonly keepBytes: number | null;
}

interface FoundVersion extends Manifest {
  /** True if CURRENT must be rewritten to name this MANIFEST. */
  readonly isCurrentWrong: boolean;
}

/**
 * Returns the valid MANIFEST, or null if none can be trusted. Returns `unused` if LevelDB never finished
 * opening the store for the first time and it is empty.
 */
export async function findVersion(
  listing: StoreListing,
  findings: string[],
): Promise<FoundVersion | 'unused' | null> {
  const current = await readCurrent(listing);
  const faults: string[] = [];
  const named = current.names === null ? null : await readManifest(listing, current.names, faults);
  if (named !== null && areTablesThere(listing, named)) return { ...named, isCurrentWrong: false };

  const newest = Math.max(0, ...listing.manifests.keys());
  const isOther = listing.manifests.has(newest) && newest !== current.names;
  const successor = isOther ? await readManifest(listing, newest, faults) : null;
  const isSuccessorWhole = successor !== null && areTablesThere(listing, successor);
  if (isSuccessorWhole && listing.temporaries.has(newest)) return { ...successor, isCurrentWrong: true };
  const isAnyTableKnown = [named, successor].some((one) => (one?.version.tables.length ?? 0) > 0);
  if (!isAnyTableKnown && listing.tables.size === 0 && (await areLogsEmpty(listing))) return 'unused';

  findings.push(...faults);
  if (current.names !== null && !isSuccessorWhole) return named && { ...named, isCurrentWrong: false };
  findings.push(
    `CURRENT refers to ${JSON.stringify(current.text)}, but the newest MANIFEST is ${listing.manifests.get(newest) ?? 'missing'}`,
  );
  return successor && { ...successor, isCurrentWrong: true };
}

/** Reads CURRENT. `names` is the number of the MANIFEST that it names, or null if there is no such file. */
async function readCurrent({
  directory,
  manifests,
}: StoreListing): Promise<{ readonly text: string | null; readonly names: number | null }> {
  const text = await readFile(join(directory, 'CURRENT'), 'latin1').catch(() => null);
  const named = [...manifests].find(([, name]) => text === `${name}\n`);
  return { text, names: named?.[0] ?? null };
}

/** Reads a MANIFEST. If it cannot be trusted, returns null and adds the reason to `faults`. */
async function readManifest(
  { directory, manifests, logs }: StoreListing,
  number: number,
  faults: string[],
): Promise<Manifest | null> {
  const name = manifests.get(number) as string;
  const path = join(directory, name);
  try {
    const { records, keepBytes, damage } = readLog(await readFile(path));
    if (damage !== null) throw formatFault(damage);
    const version = replayVersionEdits(records.map(({ data }) => data));
    // A version's log is created before the version and deleted after the next one. If it is missing, this
    // MANIFEST has lost its newest versions. The exception is when an older log still exists: a power failure
    // then lost the version's own log while it was still empty.
    if (version.firstLog !== 0 && Math.min(...logs.keys()) > version.firstLog)
      throw formatFault(`the write-ahead log ${version.firstLog} is missing`);
    return { name, path, version, keepBytes };
  } catch (error) {
    faults.push(`${name} is damaged: ${(error as Error).message}`);
    return null;
  }
}

function areTablesThere({ tables }: StoreListing, { version }: Manifest): boolean {
  return version.tables.every(({ number }) => tables.has(number));
}
