/** Opens a database file as the source of an import, after a thread of its own has checked it. */
import { join } from 'node:path';
import { newScratchKey } from '../../../src/adapters/encryption/scratch-file.ts';
import { badRequest, TidemarkError } from '../../../src/base/errors.ts';
import { PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import type { ImportFile, ImportSource } from '../../engine/api.ts';
import { processMemoryBudget } from '../../engine/wasm/memory-budget.ts';
import { applyPatches } from './patches.ts';
import { inspectSqliteFile } from '../../engine/database-file/sqlite-file.ts';
import { makeTempFolder } from '../../engine/scratch/temp-folder.ts';
import type { CheckResult, CheckSetup } from './messages.ts';
import { openPages } from '../../engine/database-file/page-file.ts';
import { putStamp, type SqliteVersion } from '../../engine/database-file/sqlite-stamp.ts';

const EMPTY: ImportSource = {
  pages: 0,
  notes: [],
  read: async () => new Uint8Array(0),
  close: async () => {},
};

/** Checks the file and converts a copy if necessary. Changes neither the file nor any volume. */
export async function openImport(
  file: ImportFile,
  workerUrl: URL,
  running?: SqliteVersion,
): Promise<ImportSource> {
  const { scratch = null } = file;
  const shape = await inspectSqliteFile(file.path, file.name, scratch);
  if (shape.sizeBytes === 0) return EMPTY;
  if (shape.isInWalMode && scratch !== null && !file.choices?.isCheckpointed) throw mayLackCommits(file.name);
  const folder = shape.isOurFormat ? null : await makeTempFolder('tidemark-convert-', file.tempDirectory);
  const leave = async (): Promise<void> => {
    await folder?.remove();
  };
  try {
    const convertTo =
      folder === null ? null : { path: join(folder.path, 'converted.sqlite'), key: newScratchKey() };
    const { pages, patches, notes, sqlite } = await check(file, convertTo, workerUrl, running);
    const handle = await openPages(convertTo?.path ?? file.path, (convertTo ?? scratch)?.key ?? null);
    const storedPages = convertTo === null ? Math.floor(shape.sizeBytes / PAGE_SIZE_BYTES) : pages;
    return {
      pages,
      notes,
      read: async (firstPage, count) => {
        // A rebuilt index can end beyond the file, where only patches have pages.
        const stored = Math.max(0, Math.min(count, storedPages - firstPage + 1));
        let bytes = await handle.read(firstPage, stored);
        if (stored < count) bytes = Buffer.concat([bytes], count * PAGE_SIZE_BYTES);
        applyPatches(patches, bytes, (firstPage - 1) * PAGE_SIZE_BYTES);
        if (firstPage === 1) putStamp(bytes, sqlite);
        return bytes;
      },
      close: async () => {
        await handle.close();
        await leave();
      },
    };
  } catch (error) {
    await leave();
    throw error;
  }
}

/** An upload has no -wal file beside it, and nothing in the database says whether there was one. */
function mayLackCommits(name: string): TidemarkError {
  return badRequest(
    `${name} is in WAL mode, so its newest commits may be in a -wal file, which was not uploaded`,
    {
      nextStep:
        'Use `tidemark import`, which reads both files. If no program has the database open and there is no -wal file, upload it with checkpointed=true.',
    },
  );
}

async function check(
  { path, scratch = null, name, choices }: ImportFile,
  convertTo: CheckSetup['convertTo'],
  workerUrl: URL,
  sqlite: SqliteVersion | undefined,
): Promise<Extract<CheckResult, { readonly kind: 'fits' }>> {
  const setup: CheckSetup = {
    kind: 'check',
    filePath: path,
    scratch,
    convertTo,
    ...choices,
    sqlite,
  };
  await using worker = processMemoryBudget.startWorker(workerUrl, setup);
  const result = await new Promise<CheckResult>((resolve, reject) => {
    worker.once('message', resolve);
    worker.on('error', reject);
    worker.once('exit', () => reject(new Error(`the thread that checks ${name} exited without a result`)));
  });
  if (result.kind === 'fits') return result;
  throw new TidemarkError(result.code, `${name} ${result.why}`, { nextStep: result.nextStep });
}
