/**
 * Builds masked copies. The source is exported to a scratch file, a thread masks that file and rewrites it
 * (features/mask), and the result is bulk-loaded as a volume without a name.
 *
 * Invariant: the original values never reach the new volume. They are only in a scratch file, whose key is in memory.
 */
import { join } from 'node:path';
import { newScratchKey, type ScratchKey } from '../../../src/adapters/encryption/scratch-file.ts';
import { deferred } from '../../../src/base/cleanup.ts';
import { badRequest, TidemarkError } from '../../../src/base/errors.ts';
import { formatBytes } from '../../../src/base/format-bytes.ts';
import { PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import type { VolumeId } from '../../../src/log/lsn.ts';
import type { BulkLoader } from '../../bulk-load/bulk-loader.ts';
import { bulkLoadDatabase } from '../../bulk-load/load-database.ts';
import type { TransferProgress } from '../../engine/api.ts';
import { exportPages } from '../../engine/export-database.ts';
import { openPages } from '../../engine/database-file/page-file.ts';
import { makeTempFolder } from '../../engine/scratch/temp-folder.ts';
import { statementsIn } from '../../engine/sql/script.ts';
import type { MaskSetup } from '../mask/messages.ts';
import type { ResolvedPoint } from '../../timelines/point-in-time-resolver.ts';
import type { PreviewContext } from './replace-volume.ts';
import { needsScrub, runJob, type ScratchOptions, scrubFile, writeScratch } from './scrubbed-copies.ts';

/** Each copy takes a thread, and twice its database's size on disk. */
const MAX_RUNNING_COPIES = 4;
/** While the mask runs, progress is repeated this often, so that no proxy closes the response as idle. */
const REPEAT_PROGRESS_MS = 10_000;

export interface MaskingOptions extends ScratchOptions {
  readonly bulkLoader: BulkLoader;
}

export interface MaskProgress extends TransferProgress {
  readonly kind: 'progress';
  readonly phase: 'reading' | 'masking' | 'loading';
}

export interface MaskObserver {
  readonly onProgress: (progress: MaskProgress) => void;
  readonly signal: AbortSignal;
}

type Mask = Pick<MaskSetup, 'sql' | 'accepted'>;

interface MaskedCopy {
  readonly volume: VolumeId;
  readonly warnings: readonly string[];
}

export class MaskedCopies {
  readonly #context: PreviewContext;
  readonly #options: MaskingOptions;
  readonly #running = new Set<AbortController>();

  constructor(context: PreviewContext, options: MaskingOptions) {
    this.#context = context;
    this.#options = options;
  }

  abort(): void {
    for (const copy of this.#running) copy.abort(interrupted());
  }

  /** Rejects with BAD_REQUEST if the mask fails or leaves removed values, and with OVERLOADED, TOO_LARGE, IO_ERROR or INTERRUPTED. */
  async make(from: ResolvedPoint, name: string, mask: Mask, watch?: MaskObserver): Promise<MaskedCopy> {
    const { sql } = mask;
    if (statementsIn(sql).next().done === true) {
      throw badRequest('the mask has no statements', {
        nextStep: 'Write the UPDATE or DELETE statements that remove the private values.',
      });
    }
    if (sql.includes('\0')) {
      throw badRequest('the mask has a NUL character, where SQLite would stop', {
        nextStep: 'Remove it, or write char(0).',
      });
    }
    if (this.#running.size >= MAX_RUNNING_COPIES) {
      throw new TidemarkError(
        'OVERLOADED',
        `this compute node is already masking ${MAX_RUNNING_COPIES} volumes`,
        {
          nextStep: 'Retry when one of them has finished.',
        },
      );
    }
    const aborter = new AbortController();
    const abort = (): void => aborter.abort(interrupted());
    watch?.signal.addEventListener('abort', abort);
    if (watch?.signal.aborted === true) abort();
    this.#running.add(aborter);
    const onProgress = (progress: MaskProgress): void => {
      aborter.signal.throwIfAborted();
      watch?.onProgress(progress);
    };
    using _ = deferred(() => this.#running.delete(aborter));
    return await this.#copy(from, name, mask, { onProgress, signal: aborter.signal });
  }

  async #copy(from: ResolvedPoint, name: string, mask: Mask, watch: MaskObserver): Promise<MaskedCopy> {
    const { directory } = this.#context;
    const { scratchLimits } = this.#options;
    const { foreignKeys, maxBytes } = await directory.settings.read(from.point.volume);
    await using folder = await makeTempFolder('tidemark-mask-', scratchLimits.tempDirectory);
    const path = join(folder.path, 'original.sqlite');
    const exported = { path, ...(await this.#export(from, path, watch)) };
    // A mask could otherwise copy the bytes of a clone's raw indexes into a table.
    const original = (await needsScrub(this.#context, from))
      ? await this.#reporting(exported, watch, () => scrubFile(this.#options, exported, watch.signal))
      : exported;
    const masked = { path: join(folder.path, 'masked.sqlite'), key: newScratchKey() };
    const setup = { kind: 'mask', original, masked, ...mask, foreignKeys, scratchLimits } as const;
    const { pages, warnings } = await this.#reporting(original, watch, () =>
      runJob(this.#options.workerUrl, setup, watch.signal),
    );
    if (maxBytes != null && pages * PAGE_SIZE_BYTES > Math.max(maxBytes, original.sizeBytes)) {
      throw new TidemarkError(
        'TOO_LARGE',
        `the masked copy exceeds the maximum size of ${formatBytes(maxBytes)}`,
        {
          nextStep: 'Make the mask write less, or raise the maximum size of the source.',
        },
      );
    }
    return { volume: await this.#load(name, from, { ...masked, pages }, watch), warnings };
  }

  async #export(from: ResolvedPoint, path: string, { onProgress }: MaskObserver): Promise<ScratchKey> {
    const { log, release } = await this.#context.timelines.openPoint(from);
    try {
      const chunks = exportPages(log, log.vdl, (done) =>
        onProgress({ kind: 'progress', phase: 'reading', ...done }),
      );
      return await writeScratch(this.#options, chunks, path);
    } finally {
      release();
    }
  }

  async #reporting<T>(
    file: ScratchKey,
    { onProgress, signal }: MaskObserver,
    work: () => Promise<T>,
  ): Promise<T> {
    const report = (): void => {
      const totalBytes = file.sizeBytes;
      if (!signal.aborted) onProgress({ kind: 'progress', phase: 'masking', doneBytes: 0, totalBytes });
    };
    report();
    const timer = this.#context.timers.every(REPEAT_PROGRESS_MS, report);
    using _ = deferred(() => timer.cancel());
    return await work();
  }

  async #load(
    name: string,
    { retention }: ResolvedPoint,
    { path, key, pages }: MaskSetup['masked'] & { readonly pages: number },
    { onProgress }: MaskObserver,
  ): Promise<VolumeId> {
    const load = await this.#options.bulkLoader.open(name, { windowMs: retention.windowMs, isUnnamed: true });
    try {
      const file = await openPages(path, key);
      const report = (done: TransferProgress): void =>
        onProgress({ kind: 'progress', phase: 'loading', ...done });
      await bulkLoadDatabase(load, { ...file, pages, notes: [] }, report).finally(file.close);
      return load.volume;
    } finally {
      await load.abort();
    }
  }
}

export function interrupted(): TidemarkError {
  return new TidemarkError('INTERRUPTED', 'the masked copy was aborted', {
    nextStep: 'Run the command again; nothing was left behind.',
  });
}
