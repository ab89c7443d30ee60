/** One client of an application: it repeats randomly chosen scenarios and records what it observes. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { SeededRandom } from '../../support/seeded-random.ts';
import { codeOf, isOutcomeUnknown, messageOf } from '../errors.ts';
import { nowMs, type Outcome, type Recorder } from '../history.ts';
import { foundIn, readSql, SLICES } from '../schema.ts';

export interface ApplicationConfig {
  readonly kind: 'web' | 'native' | 'embedded' | 'replica';
  readonly seed: number;
  /** Transaction ids start here; each start of an application gets its own range. */
  readonly firstId: number;
  /** Holds the history, and the files by which the operator steers the applications. */
  readonly directory: string;
  readonly http10Url: string;
  readonly http11Url: string;
  readonly storageNodes: string;
  readonly backupUrl: string;
}

/** While this file exists, applications leave the volume alone. */
export const pauseFile = (directory: string, volume: string): string => join(directory, `pause-${volume}`);
export const stopFile = (directory: string): string => join(directory, 'stop');

export type Rows = readonly ArrayLike<unknown>[];
export type Scenario = (worker: Worker, volume: string) => Promise<void>;

export interface OpenTransaction {
  readonly id: number;
  readonly parts: readonly number[];
  /** Call just before the request that commits. Without this call the transaction must be absent. */
  committing(): void;
}

/** The application itself gave up on a request, so the error says nothing about the server. */
export class GaveUp extends Error {}

const MAX_PAUSE_MS = 500;
let transactionCount = 0;
let workerCount = 0;

export class Worker {
  readonly name: string;
  readonly random: SeededRandom;
  readonly record: Recorder;
  readonly #config: ApplicationConfig;
  #scenarioFromMs = nowMs();

  constructor(name: string, config: ApplicationConfig, record: Recorder) {
    this.name = name;
    this.random = new SeededRandom(config.seed * 1_009 + config.firstId + workerCount++);
    this.record = record;
    this.#config = config;
  }

  /** Runs until the operator says stop. A scenario that is listed several times is chosen more often. */
  async run(volumes: readonly string[], scenarios: readonly Scenario[]): Promise<void> {
    const { directory } = this.#config;
    while (!this.isStopped()) {
      await sleep(this.random.below(MAX_PAUSE_MS));
      const volume = this.random.pick(volumes);
      if (existsSync(pauseFile(directory, volume))) continue;
      this.#scenarioFromMs = nowMs();
      await this.random
        .pick(scenarios)(this, volume)
        .catch((error: unknown) => this.recordError(error));
    }
  }

  isStopped(): boolean {
    return existsSync(stopFile(this.#config.directory));
  }

  /** The error's cause may lie anywhere in the scenario: a client that rests notices a broken connection later. */
  recordError(error: unknown, fromMs = this.#scenarioFromMs): void {
    if (error instanceof GaveUp) return;
    const [code, message] = [codeOf(error), messageOf(error)];
    this.record({ kind: 'error', client: this.name, code, message, fromMs, toMs: nowMs() });
  }

  /** Records a transaction. It counts as committed if `send` announced the commit and then succeeded. */
  async transaction(
    volume: string,
    how: string,
    send: (transaction: OpenTransaction) => Promise<unknown>,
  ): Promise<void> {
    const id = this.#config.firstId + transactionCount++;
    const parts = Array.from({ length: 3 + this.random.below(3) }, (_, part) => part);
    this.record({ kind: 'begin', id, volume, rows: parts.length, client: this.name, how, atMs: nowMs() });
    let outcome: Outcome = 'aborted';
    const committing = (): void => {
      outcome = 'committed';
    };
    try {
      await send({ id, parts, committing });
    } catch (error) {
      if (outcome !== 'aborted') outcome = isOutcomeUnknown(error) ? 'unknown' : 'aborted';
      throw error;
    } finally {
      this.record({ kind: 'end', id, outcome, atMs: nowMs() });
    }
  }

  async read(volume: string, query: (sql: string) => Promise<Rows>): Promise<void> {
    const slice = this.random.below(SLICES);
    const fromMs = nowMs();
    const found = foundIn(await query(readSql(slice)));
    this.record({ kind: 'read', client: this.name, volume, slice, found, fromMs, toMs: nowMs() });
  }

  violation(text: string): void {
    this.record({ kind: 'violation', text: `${this.name} at ${nowMs().toFixed()}: ${text}` });
  }
}
