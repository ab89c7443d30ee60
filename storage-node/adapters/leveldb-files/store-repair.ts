/**
 * Makes a store safe to open: surveys it and repairs any damage before LevelDB can see it.
 *
 * - A write-ahead log is truncated at its first fault. That returns the store to a slightly earlier state,
 *   and the journal supplies what was acknowledged since.
 * - CURRENT is rewritten. A MANIFEST edit that a power failure left half-written is removed.
 * - If a table or the MANIFEST is damaged, every intact entry is copied into a new store that replaces the
 *   old one. The keys that may have lost their newest value are recorded first (suspect-ranges.ts), until the
 *   core reports that it has recovered them from its peers.
 *
 * Once it is complete and synced, `store.new` becomes `store` through two renames. After a crash:
 *   store + store.new            the copy is unfinished: delete store.new
 *   store.damaged + store.new    the crash came between the renames: do the second
 *   store.damaged + store        the swap is finished: delete store.damaged
 */
import { access, readdir, rename, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { MIB } from '../../../src/base/limits.ts';
import type { KvOp } from '../../../src/env/env.ts';
import type { KeyRange } from '../../core/api/effects.ts';
import { cutFile, replaceFile, sync } from '../../../src/adapters/durable-files.ts';
import { LevelStore } from '../level-store.ts';
import { SuspectRanges } from './suspect-ranges.ts';
import { newestEntries } from './store-merge.ts';
import { type Progress, type StoreSurvey, EVERYTHING, surveyStore } from './store-survey.ts';
import { TableLinks } from './table-links.ts';
import { UncheckedTables } from './unchecked-tables.ts';

const BATCH_BYTES = MIB;

interface RepairedStore {
  readonly findings: readonly string[];
  /** The suspect key ranges from this start and earlier ones that are not yet repaired. */
  readonly suspectRanges: readonly KeyRange[];
  readonly checkedBytes: number;
  readonly isSalvaged: boolean;
  /** The tables that must confirm every read, or null if all were checked. */
  readonly unchecked: UncheckedTables | null;
}

interface RepairOptions {
  /** True if a store existed before, so that an empty directory means that it was lost. */
  readonly isExpected: boolean;
  readonly onProgress?: Progress;
  /** The tables of a larger store are checked after it has opened. By default, all are checked first. */
  readonly deferAboveBytes?: number | undefined;
}

/** Checks and repairs a store. No process may have `directory` open in LevelDB (store-lock.ts). */
export async function repairStore(directory: string, options: RepairOptions): Promise<RepairedStore> {
  await finishSwap(directory);
  const suspectRanges = SuspectRanges.beside(directory);
  const known = await suspectRanges.read();
  const links = new TableLinks(directory);
  const mayDefer = known.length === 0 && !(await links.hasEndedBadly());
  const survey = await surveyStore(
    directory,
    options.onProgress,
    mayDefer ? options.deferAboveBytes : undefined,
  );
  const whole = { checkedBytes: survey.checkedBytes, isSalvaged: false, unchecked: null };
  if (survey.isEmpty) {
    await rm(directory, { recursive: true, force: true });
    await links.clear();
    if (!options.isExpected) return { ...whole, findings: survey.findings, suspectRanges: known };
    await suspectRanges.write([EVERYTHING]);
    return { ...whole, findings: ['the store is missing'], suspectRanges: [EVERYTHING] };
  }
  const paths = survey.tables.map(({ path }) => path);
  const compacted = await links.faultsOfCompacted(paths);
  const checkWhole = () => repairStore(directory, { ...options, deferAboveBytes: Number.POSITIVE_INFINITY });
  if (survey.isDeferred && compacted.length > 0) return checkWhole();
  // A damaged key may have disordered the compaction's output far from its own table.
  const found = compacted.length > 0 ? [EVERYTHING] : survey.suspectRanges;
  const isSalvaged =
    compacted.length > 0 ||
    survey.isManifestLost ||
    survey.tables.some(({ verdict }) => verdict.kind !== 'intact');
  const all = [...known, ...found];
  if (isSalvaged) {
    if (found.length > 0) await suspectRanges.write(all);
    await salvage(directory, survey);
  } else {
    for (const { path, keepBytes } of survey.cuts) await cutFile(path, keepBytes);
    if (survey.currentToWrite !== null) {
      await replaceFile(join(directory, 'CURRENT'), Buffer.from(`${survey.currentToWrite}\n`));
    }
  }
  await links.clear();
  if (survey.isDeferred && !(await links.add(paths))) return checkWhole();
  const deferred = survey.tables.flatMap(({ path, ref }) => (ref === null ? [] : [{ path, ref }]));
  return {
    ...whole,
    findings: [...survey.findings, ...compacted],
    suspectRanges: all,
    isSalvaged,
    unchecked: survey.isDeferred ? new UncheckedTables(directory, links, deferred) : null,
  };
}

async function salvage(directory: string, survey: StoreSurvey): Promise<void> {
  const fresh = `${directory}.new`;
  await rm(fresh, { recursive: true, force: true });
  const store = await LevelStore.open(fresh);
  try {
    let ops: KvOp[] = [];
    let sizeBytes = 0;
    for await (const { key, value } of newestEntries(survey)) {
      ops.push({ type: 'put', key, value });
      sizeBytes += key.length + value.length;
      if (sizeBytes < BATCH_BYTES) continue;
      await store.batch(ops, { sync: false });
      ops = [];
      sizeBytes = 0;
    }
    await store.batch(ops, { sync: false });
    await store.flush();
  } finally {
    await store.close();
  }
  for (const name of await readdir(fresh)) await sync(join(fresh, name));
  await sync(fresh);
  await rename(directory, `${directory}.damaged`);
  await finishSwap(directory);
}

async function finishSwap(directory: string): Promise<void> {
  const [damaged, fresh] = [`${directory}.damaged`, `${directory}.new`];
  const isSwapping = (await exists(damaged)) && !(await exists(directory));
  if (isSwapping) {
    await sync(dirname(directory));
    // A power failure may have lost the new store before its name was synced. In that case, restore the old
    // one and salvage it again.
    await rename((await exists(fresh)) ? fresh : damaged, directory);
    await sync(dirname(directory));
  }
  await rm(fresh, { recursive: true, force: true });
  await rm(damaged, { recursive: true, force: true });
}

function exists(path: string): Promise<boolean> {
  return access(path).then(
    () => true,
    () => false,
  );
}
