/**
 * Rebuilds many volumes of one store. A thread, a SQLite instance and a client of the store cost far more than a small
 * volume does, so small volumes share those of the calling thread, which must be free to block.
 */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { newScratchKey } from '../../../../src/adapters/encryption/scratch-file.ts';
import { totalBytes } from '../../../../src/backup/piece.ts';
import { deferred } from '../../../../src/base/cleanup.ts';
import { MIB } from '../../../../src/base/limits.ts';
import { KeyedMutex } from '../../../cluster/io/keyed-mutex.ts';
import type { TempFolder } from '../../../engine/scratch/temp-folder.ts';
import type { CheckResult, CheckSetup } from '../../import/messages.ts';
import { type DatabaseChecker, newChecker } from '../../import/check-database.ts';
import { assemble } from './assemble.ts';
import type { ChosenState } from './choose.ts';
import {
  makeRestoreFolder,
  type RebuildOptions,
  type UseRebuilt,
  withPages,
  withRebuilt,
} from './rebuild.ts';

/** Checking more than this would hold up the other volumes' requests. */
const MAX_SMALL_BYTES = 8 * MIB;
/** Each larger volume takes a thread, its memory, and disk space for the whole database. */
const MAX_THREADS = 2;
/** A WebAssembly heap never shrinks, so the instance is replaced from time to time. */
const CHECKS_PER_INSTANCE = 500;

export class SharedRebuilder {
  readonly #threads = new KeyedMutex();
  #folder: Promise<TempFolder> | null = null;
  #checker: DatabaseChecker | null = null;
  #checks = 0;
  #largeCount = 0;

  /** Works like `withRebuilt`, for a volume that gets its own name back. */
  async with<T>(chosen: ChosenState, options: RebuildOptions, use: UseRebuilt<T>): Promise<T> {
    const { survey, bound } = chosen;
    const selection = { ...options.selection, id: survey.archive.id };
    if (totalBytes(survey.catalogue.route(bound) ?? []) > MAX_SMALL_BYTES) {
      return this.#threads.take(String(this.#largeCount++ % MAX_THREADS), () =>
        withRebuilt({ ...options, selection, isOwnName: true }, use),
      );
    }
    this.#folder ??= makeRestoreFolder(options.tempDirectory);
    const path = join((await this.#folder).path, `${selection.name}.pages`);
    const scratchKey = newScratchKey();
    const { isChecked = true } = options;
    await using _ = deferred(() => rm(path, { force: true }));
    const rebuilt = await assemble(
      chosen,
      { selection, path, scratchKey, isChecked, readsAll: false, isOwnName: true },
      { report: () => {}, checkDatabase: (setup) => this.#check(setup) },
    );
    return await withPages(rebuilt, path, scratchKey, use);
  }

  async close(): Promise<void> {
    await (await this.#folder?.catch(() => null))?.remove();
  }

  async #check(setup: CheckSetup): Promise<CheckResult> {
    this.#checker ??= newChecker();
    const result = await this.#checker(setup);
    this.#checks += 1;
    if (result.kind !== 'fits' || this.#checks % CHECKS_PER_INSTANCE === 0) this.#checker = null;
    return result;
  }
}
