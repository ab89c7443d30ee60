/**
 * Copies a clone to a scratch file, and has a thread remove its source's deleted rows from the copy's raw indexes
 * (engine/sql/raw-indexes.ts). Exports and masks of a clone start from such a copy. The clone itself stays as it is.
 */
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { receiveScratch, type ScratchKey } from '../../../src/adapters/encryption/scratch-file.ts';
import { closing, deferred } from '../../../src/base/cleanup.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import { PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import { type Lsn, NO_LSN, type PageNumber, type VolumeId } from '../../../src/log/lsn.ts';
import { splitPointInTime } from '../../../src/timeline/point-in-time.ts';
import { exportPages } from '../../engine/export-database.ts';
import { openPages } from '../../engine/database-file/page-file.ts';
import type { ScratchLimits } from '../../engine/scratch/scratch-space.ts';
import { cannotWriteTo, makeTempFolder } from '../../engine/scratch/temp-folder.ts';
import { processMemoryBudget } from '../../engine/wasm/memory-budget.ts';
import type { MaskResult, MaskSetup, ScrubSetup } from '../mask/messages.ts';
import { readCloneOrigin } from '../../timelines/origin.ts';
import type { ResolvedPoint } from '../../timelines/point-in-time-resolver.ts';
import { pagesAt } from '../../timelines/changed-pages/point-pages.ts';
import { readRawIndexes } from '../diff/identity/stored-schema.ts';
import type { PreviewContext } from './replace-volume.ts';

/** A copy takes its database's size on disk until the client has read it, so one customer must not make many. */
const MAX_COPIES_PER_VOLUME = 4;

export interface ScratchOptions {
  readonly workerUrl: URL;
  readonly scratchLimits: ScratchLimits;
}

type ScratchCopy = ScrubSetup['original'];

export class ScrubbedExports {
  readonly #context: PreviewContext;
  readonly #options: ScratchOptions;
  /** The number of scratch files, by volume. */
  readonly #copies = new Map<VolumeId, number>();

  constructor(context: PreviewContext, options: ScratchOptions) {
    this.#context = context;
    this.#options = options;
  }

  /** Yields the file of `pages`, which exports `volume`, scrubbed if it needs that. `text` is NAME or NAME@WHEN. */
  async *of(
    text: string,
    volume: VolumeId,
    pages: () => AsyncIterable<Uint8Array>,
    signal: AbortSignal,
  ): AsyncGenerator<Uint8Array> {
    const { name, pointInTime } = splitPointInTime(text);
    const state = await this.#context.timelines.resolveKept(name, pointInTime);
    // The name may have passed to another volume, about which nothing is known then.
    if (state.point.volume === volume && !(await needsScrub(this.#context, state))) return yield* pages();
    using _copy = this.#countCopy(name, volume);
    await using folder = await makeTempFolder('tidemark-export-', this.#options.scratchLimits.tempDirectory);
    const path = join(folder.path, 'clone.sqlite');
    const exported = { path, ...(await writeScratch(this.#options, until(signal, pages()), path)) };
    const { key } = await scrubFile(this.#options, exported, signal);
    await using file = closing(await openPages(path, key));
    const readPages = (_: Lsn, wanted: readonly PageNumber[]) =>
      Promise.all(wanted.map(async (page) => ({ page, data: await file.read(page, 1) })));
    // The scrub has left the old bytes in unused space.
    yield* exportPages({ readPages }, NO_LSN, () => {});
  }

  #countCopy(name: string, volume: VolumeId): Disposable {
    const add = (change: number): void => {
      const count = (this.#copies.get(volume) ?? 0) + change;
      if (count === 0) this.#copies.delete(volume);
      else this.#copies.set(volume, count);
    };
    if (this.#copies.get(volume) === MAX_COPIES_PER_VOLUME) {
      throw new TidemarkError('OVERLOADED', `${MAX_COPIES_PER_VOLUME} exports of '${name}' are in progress`, {
        nextStep: 'Retry when one of them has finished.',
      });
    }
    add(1);
    return deferred(() => add(-1));
  }
}

async function* until<T>(signal: AbortSignal, chunks: AsyncIterable<T>): AsyncGenerator<T> {
  for await (const chunk of chunks) {
    signal.throwIfAborted();
    yield chunk;
  }
}

export async function needsScrub(context: PreviewContext, state: ResolvedPoint): Promise<boolean> {
  if ((await readCloneOrigin(context.directory, state.manifest)) === null) return false;
  return (await readRawIndexes(pagesAt(context, state))).length > 0;
}

export async function writeScratch(
  { scratchLimits }: ScratchOptions,
  chunks: AsyncIterable<Uint8Array>,
  path: string,
): Promise<ScratchKey> {
  try {
    return await receiveScratch(Readable.from(chunks), path);
  } catch (error) {
    const isOfDisk = (error as NodeJS.ErrnoException).syscall !== undefined;
    throw isOfDisk ? cannotWriteTo(scratchLimits.tempDirectory, error as Error) : error;
  }
}

/** Returns the file with its new size. */
export async function scrubFile(
  { workerUrl, scratchLimits }: ScratchOptions,
  original: ScratchCopy,
  signal: AbortSignal,
): Promise<ScratchCopy> {
  const { pages } = await runJob(workerUrl, { kind: 'scrub', original, scratchLimits }, signal);
  return { ...original, sizeBytes: pages * PAGE_SIZE_BYTES };
}

/** Masks or scrubs a scratch file in a thread, which ends when the signal aborts. */
export async function runJob(
  workerUrl: URL,
  setup: MaskSetup | ScrubSetup,
  signal: AbortSignal,
): Promise<Extract<MaskResult, { readonly kind: 'masked' }>> {
  signal.throwIfAborted();
  await using worker = processMemoryBudget.startWorker(workerUrl, setup);
  const result = await new Promise<MaskResult>((resolve, reject) => {
    worker.once('message', resolve);
    worker.on('error', reject);
    worker.once('exit', () => reject(new Error('the thread that rewrites a copy exited without a result')));
    signal.addEventListener('abort', () => reject(signal.reason));
  });
  if (result.kind === 'masked') return result;
  throw new TidemarkError(result.code, result.message, { nextStep: result.nextStep });
}
