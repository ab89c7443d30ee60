/**
 * Verifies a LevelDB directory before LevelDB opens it, using the checksums of every table block, the
 * MANIFEST and the write-ahead logs. LevelDB itself ignores most damage and behaves as if the lost data had
 * never been written, and some damage makes it abort the process. The survey changes nothing.
 */
import { readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import type { KeyRange } from '../../core/api/effects.ts';
import { after } from '../../core/api/keys.ts';
import { type StoreListing, listStore } from '../store-listing.ts';
import { type SurveyedLog, surveyLogs } from './store-logs.ts';
import { findVersion } from './store-version.ts';
import { type TableVerdict, inspectTable } from './table-format.ts';
import type { StoreVersion, TableRef } from './version-edits.ts';

/** The range of all possible keys. */
export const EVERYTHING: KeyRange = { gte: new Uint8Array(0), lt: new Uint8Array(16).fill(0xff) };

export interface SurveyedTable {
  readonly path: string;
  readonly sizeBytes: number;
  /** The table's entry in the MANIFEST, or null if no MANIFEST names it. */
  readonly ref: TableRef | null;
  readonly verdict: TableVerdict;
}

interface FileCut {
  readonly path: string;
  readonly keepBytes: number;
}

export interface StoreSurvey {
  /** True if LevelDB must create a new store: there are no files but those of an interrupted first open. */
  readonly isEmpty: boolean;
  /** The MANIFEST that CURRENT must be rewritten to name, if any. */
  readonly currentToWrite: string | null;
  /** The files to truncate, in this order. */
  readonly cuts: readonly FileCut[];
  /** True if no MANIFEST identifies the live tables, so that all existing tables are used. */
  readonly isManifestLost: boolean;
  readonly tables: readonly SurveyedTable[];
  /** The write-ahead logs, oldest first. */
  readonly logs: readonly SurveyedLog[];
  readonly findings: readonly string[];
  /** The key ranges in which a newest value may be lost or a deleted key may have reappeared. */
  readonly suspectRanges: readonly KeyRange[];
  readonly checkedBytes: number;
  /** True if only the sizes of the tables were checked. */
  readonly isDeferred: boolean;
}

export type Progress = (checkedBytes: number, totalBytes: number) => void;

/** If the tables hold more than `deferAboveBytes` and nothing looks wrong, their contents are not read. */
export async function surveyStore(
  directory: string,
  onProgress: Progress = () => undefined,
  deferAboveBytes = Number.POSITIVE_INFINITY,
): Promise<StoreSurvey> {
  const listing = await listStore(directory);
  const findings: string[] = [];
  const found = await findVersion(listing, findings);
  if (found === 'unused') return NOTHING;
  const version = found?.version ?? null;
  const logs = await surveyLogs(listing, version, findings);
  const deferred =
    version === null || findings.length > 0 ? null : await deferTables(listing, version, deferAboveBytes);
  const tables = deferred ?? (await surveyTables(listing, version, onProgress));
  const suspectRanges: KeyRange[] = version === null ? [EVERYTHING] : [];
  for (const { path, ref, verdict } of tables) {
    if (verdict.kind === 'intact') continue;
    findings.push(`table ${path}: ${verdict.why} damaged`);
    if (ref !== null) suspectRanges.push(...suspectRangesOf(ref, verdict));
  }
  return {
    isEmpty: false,
    currentToWrite: found?.isCurrentWrong === true ? found.name : null,
    // Truncate the newest log first, so that after a crash in between the fault is found again.
    cuts: [...logs.toReversed(), ...(found === null ? [] : [found])].flatMap(({ path, keepBytes }) =>
      keepBytes === null ? [] : [{ path, keepBytes }],
    ),
    isManifestLost: version === null,
    tables,
    logs,
    findings,
    suspectRanges: version === null ? [EVERYTHING] : suspectRanges,
    checkedBytes: deferred === null ? tables.reduce((sum, table) => sum + table.sizeBytes, 0) : 0,
    isDeferred: deferred !== null,
  };
}

const NOTHING: StoreSurvey = {
  isEmpty: true,
  currentToWrite: null,
  cuts: [],
  isManifestLost: false,
  tables: [],
  logs: [],
  findings: [],
  suspectRanges: [],
  checkedBytes: 0,
  isDeferred: false,
};

/** Lists the tables unread. Returns null if they are small together, or if one does not have its size. */
async function deferTables(
  { directory, tables }: StoreListing,
  version: StoreVersion,
  aboveBytes: number,
): Promise<readonly SurveyedTable[] | null> {
  if (version.tables.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0) <= aboveBytes) return null;
  const found = await Promise.all(
    version.tables.map(async (ref): Promise<SurveyedTable> => {
      const path = join(directory, tables.get(ref.number) ?? `${ref.number}.ldb`);
      const sizeBytes = (await stat(path).catch(() => null))?.size ?? 0;
      return { path, sizeBytes, ref, verdict: { kind: 'intact', index: [] } };
    }),
  );
  return found.every(({ sizeBytes, ref }) => sizeBytes === ref?.sizeBytes) ? found : null;
}

async function surveyTables(
  { directory, tables }: StoreListing,
  version: StoreVersion | null,
  onProgress: Progress,
): Promise<readonly SurveyedTable[]> {
  const wanted: readonly { readonly number: number; readonly ref: TableRef | null }[] =
    version === null
      ? [...tables.keys()].map((number) => ({ number, ref: null }))
      : version.tables.map((ref) => ({ number: ref.number, ref }));
  const totalBytes = wanted.reduce((sum, { ref }) => sum + (ref?.sizeBytes ?? 0), 0);
  const surveyed: SurveyedTable[] = [];
  let checkedBytes = 0;
  // The next file is read while this one is checked.
  let next = wanted[0] === undefined ? null : readTable(directory, tables.get(wanted[0].number));
  for (const [index, { number, ref }] of wanted.entries()) {
    const bytes = await next;
    const following = wanted[index + 1];
    next = following === undefined ? null : readTable(directory, tables.get(following.number));
    const path = join(directory, tables.get(number) ?? `${number}.ldb`);
    surveyed.push({ path, sizeBytes: bytes?.length ?? 0, ref, verdict: judge(bytes, ref) });
    checkedBytes += bytes?.length ?? 0;
    onProgress(checkedBytes, totalBytes);
  }
  return surveyed;
}

/** Returns the table's bytes, or null if it is missing or unreadable. */
async function readTable(directory: string, name: string | undefined): Promise<Uint8Array | null> {
  if (name === undefined) return null;
  return readFile(join(directory, name)).catch(() => null);
}

function judge(bytes: Uint8Array | null, ref: TableRef | null): TableVerdict {
  if (bytes === null) return { kind: 'unreadable', why: 'the file' };
  if (ref !== null && bytes.length !== ref.sizeBytes) {
    return { kind: 'unreadable', why: `${bytes.length} bytes instead of ${ref.sizeBytes}` };
  }
  return inspectTable(bytes);
}

function suspectRangesOf(
  ref: TableRef,
  verdict: Exclude<TableVerdict, { kind: 'intact' }>,
): readonly KeyRange[] {
  if (verdict.kind === 'unreadable') return [{ gte: ref.smallest, lt: after(ref.largest) }];
  return verdict.lost.map(({ fromKey, throughKey }) => ({
    gte: fromKey ?? ref.smallest,
    lt: after(throughKey),
  }));
}
