/**
 * Checks the store's tables while the store is open; tables are immutable, so they can be read alongside
 * LevelDB. It checks one table at a time at a limited rate, periodically and whenever a read has returned
 * data that cannot have been written.
 *
 * A failing table is rechecked a little later, because LevelDB may have been writing or deleting it. It
 * counts as damaged only if it still exists and still fails. LevelDB must not keep using it, so the node
 * restarts in place, which repairs the store (start.ts).
 *
 * Value files are in the same list, and fail if they are missing or too short (value-files/file-checks.ts).
 *
 * If the start has deferred the check of the tables, that check comes first, at the same rate.
 *
 * Reads go through the operating system's page cache, so damage under a cached page is found only after that
 * page is evicted.
 */
import type { Logger } from '../../src/adapters/logger.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import { MIB } from '../../src/base/limits.ts';
import type { Timer, Timers } from '../../src/env/env.ts';
import type { TableFiles } from '../adapters/leveldb-files/live-tables.ts';
import type { UncheckedTables } from '../adapters/leveldb-files/unchecked-tables.ts';
import type { TableChecks } from './driver.ts';

const INTERVAL_MS = 24 * 3_600_000;
/** The rate limit is about a tenth of an idle disk's speed, so that foreground work comes first. */
const BYTES_PER_SECOND = 32 * MIB;
const SECOND_LOOK_MS = 3_000;

interface TableScrubOptions {
  readonly files: TableFiles;
  readonly timers: Timers;
  readonly logger: Logger;
  readonly onDamage: (error: Error) => void;
}

export class TableScrub implements TableChecks {
  checkedBytes = 0;
  totalBytes = 0;
  isRunning = false;
  findings: string[] = [];
  readonly #options: TableScrubOptions;
  #isStopped = false;
  #timer: Timer | null = null;
  #wake: (() => void) | null = null;

  constructor(options: TableScrubOptions) {
    this.#options = options;
    this.#schedule(INTERVAL_MS);
  }

  checkSoon(): void {
    if (this.isRunning || this.#isStopped) return;
    this.isRunning = true;
    this.#timer?.cancel();
    void this.#run();
  }

  /** Checks the tables that the start has deferred. */
  async checkDeferred(parts: readonly Pick<UncheckedTables, 'isDone' | 'checkNext'>[]): Promise<void> {
    const { logger, timers, onDamage } = this.#options;
    try {
      for (const tables of parts) {
        while (!tables.isDone && !this.#isStopped) {
          const pauseMs = (1_000 * (await tables.checkNext())) / BYTES_PER_SECOND;
          await new Promise<void>((resolve) => timers.after(pauseMs, resolve));
        }
      }
      if (parts.every(({ isDone }) => isDone)) logger.log('info', 'finished the deferred check of the store');
    } catch (error) {
      if (!this.#isStopped) onDamage(error as Error);
    }
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
    this.#wake?.();
  }

  #schedule(delayMs: number): void {
    if (this.#isStopped) return;
    this.#timer = this.#options.timers.after(delayMs, () => this.checkSoon());
  }

  async #run(): Promise<void> {
    const { files, logger } = this.#options;
    try {
      const tables = await files.list();
      this.findings = [];
      this.checkedBytes = 0;
      this.totalBytes = tables.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
      for (const { name, sizeBytes } of tables) {
        if (this.#isStopped) return;
        await this.#check(name);
        this.checkedBytes += sizeBytes;
        await this.#pause((1_000 * sizeBytes) / BYTES_PER_SECOND);
      }
    } catch (error) {
      logger.log('warn', 'the tables of the store could not be listed', { error: error as Error });
    } finally {
      this.isRunning = false;
      this.#schedule(INTERVAL_MS);
    }
  }

  async #check(name: string): Promise<void> {
    if ((await this.#faultOf(name)) === null) return;
    await this.#pause(SECOND_LOOK_MS);
    if (this.#isStopped) return;
    const fault = await this.#faultOf(name);
    if (fault === null || this.#isStopped) return;
    this.findings.push(`file ${name}: ${fault} damaged`);
    this.#isStopped = true;
    this.#options.onDamage(new TidemarkError('CORRUPT', `file ${name} of the store: ${fault} damaged`));
  }

  async #faultOf(name: string): Promise<string | null> {
    return this.#options.files.faultOf(name).catch((error: Error) => error.message);
  }

  #pause(delayMs: number): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = resolve;
      this.#timer = this.#options.timers.after(delayMs, resolve);
    });
  }
}
