/**
 * The load of a trial. Clients write and read through all faults, and record their requests and responses in
 * a history. At the end everything is read once more, and the checkers verify the history (test/checkers).
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { type History, HistoryRecorder } from '../checkers/history.ts';
import { judge } from '../checkers/judge.ts';
import type { Violation } from '../checkers/violation.ts';
import { SeededRandom } from '../support/seeded-random.ts';
import { EagerReader, Reader, Writer } from './workload/client.ts';
import { connect } from './workload/connection.ts';
import { lookAtEverything } from './workload/final-read.ts';
import { OPENING_BALANCES, SCHEMA } from './workload/objects.ts';
import { Numbers } from './workload/request-planner.ts';

/**
 * Time for abandoned requests that may still take effect. They have ended by then, or end with their
 * connection.
 */
const SETTLE_MS = 500;
/** This is limited because one cause produces many violations. */
const REPORTED_PER_RULE = 5;

export interface LoadOptions {
  readonly urls: readonly string[];
  readonly seed: number;
  readonly writers?: number;
  readonly readers?: number;
  /** Additional readers that never pause. */
  readonly eagerReaders?: number;
  /** See ClientOptions. By default the clients hardly pause. */
  readonly beatMs?: number;
  /** Adds an event to the trial's log. */
  readonly log: (event: string) => void;
  readonly report: (violation: string) => void;
  /** Called if the history breaks a rule, because violations refer to its transactions by index. */
  readonly keepHistory?: (history: History) => void;
}

export interface Judgement {
  readonly acknowledged: number;
  readonly refused: number;
  readonly unknown: number;
  readonly reads: number;
  /** The acknowledged transactions that are missing or incomplete. */
  readonly lost: number;
  readonly duplicated: number;
  /** The transactions that exist although they were refused or never sent. */
  readonly invented: number;
  /** Counts of the error codes that clients got. */
  readonly codes: Readonly<Record<string, number>>;
}

export class Load {
  readonly #options: LoadOptions;
  readonly #recorder = new HistoryRecorder(OPENING_BALANCES);
  readonly #writers: readonly Writer[];
  readonly #readers: readonly (Reader | EagerReader)[];
  readonly #clients: readonly Promise<void>[];
  readonly #codes: Record<string, number> = {};
  #isOver = false;

  static async start(options: LoadOptions): Promise<Load> {
    const setup = connect(options.urls[0] as string);
    await setup.batch([...SCHEMA], 'write');
    setup.close();
    return new Load(options);
  }

  private constructor(options: LoadOptions) {
    const { urls, seed, writers = 6, readers = 3, eagerReaders = 0, log, report } = options;
    this.#options = options;
    const numbers = new Numbers();
    const optionsOf = (id: number) => ({
      name: `${id}`,
      urls,
      usesSockets: id % 3 === 1,
      random: new SeededRandom(seed * 1_000 + id),
      numbers,
      recorder: this.#recorder,
      report,
      log,
      countCode: (code: string) => {
        this.#codes[code] = (this.#codes[code] ?? 0) + 1;
      },
      isOver: () => this.#isOver,
      beatMs: options.beatMs,
    });
    this.#writers = Array.from({ length: writers }, (_, id) => new Writer(optionsOf(id)));
    this.#readers = Array.from({ length: readers + eagerReaders }, (_, i) =>
      i < readers
        ? new Reader(optionsOf(writers + i))
        : new EagerReader({ ...optionsOf(writers + i), usesSockets: false }),
    );
    this.#clients = [...this.#writers, ...this.#readers].map((client) => client.run());
  }

  /** Returns each writer's number of acknowledged transactions so far. */
  acknowledged(): readonly number[] {
    return this.#writers.map((writer) => writer.acknowledged);
  }

  get readers(): number {
    return this.#readers.length;
  }

  /** Returns the number of successful reads so far. */
  answered(): number {
    return this.#readers.reduce((sum, reader) => sum + reader.acknowledged, 0);
  }

  /** Stops the clients without checking their history. */
  async abandon(): Promise<void> {
    this.#isOver = true;
    await Promise.all(this.#clients);
  }

  /** Stops the clients, reads everything and checks the history. */
  async judge(): Promise<Judgement> {
    const history = await this.history();
    const { violations, counts } = judge(history);
    if (violations.length > 0) this.#options.keepHistory?.(history);
    this.#report(violations);
    const found = (...rules: readonly string[]): number =>
      violations.filter(({ rule }) => rules.includes(rule)).length;
    return {
      acknowledged: this.acknowledged().reduce((sum, count) => sum + count, 0),
      refused: counts.failed,
      unknown: counts.unknown,
      reads: this.answered(),
      lost: found('ledger: lost', 'ledger: torn'),
      duplicated: found('ledger: twice'),
      invented: found('ledger: invented', 'ledger: rejected', 'registers: invented'),
      codes: this.#codes,
    };
  }

  #report(violations: readonly Violation[]): void {
    const reported: Record<string, number> = {};
    for (const { rule, message } of violations) {
      reported[rule] = (reported[rule] ?? 0) + 1;
      if (reported[rule] <= REPORTED_PER_RULE) this.#options.report(`${rule}: ${message}`);
    }
    for (const [rule, count] of Object.entries(reported))
      if (count > REPORTED_PER_RULE) this.#options.report(`${rule}: ${count - REPORTED_PER_RULE} more`);
  }

  /** Stops the clients and returns their history, which includes the final read. */
  async history(): Promise<History> {
    await this.abandon();
    await sleep(SETTLE_MS);
    this.#recorder.settle(performance.now());
    const touched = keysOf(this.#recorder.history());
    // Read twice, because data that appeared once must stay.
    for (let look = 1; look <= 2; look += 1)
      await lookAtEverything({ ...this.#options, touched, recorder: this.#recorder });
    return this.#recorder.history();
  }
}

function keysOf({ transactions }: History): { readonly lists: Set<string>; readonly registers: Set<string> } {
  const [lists, registers] = [new Set<string>(), new Set<string>()];
  for (const { operations } of transactions) {
    for (const operation of operations) {
      if (operation.kind === 'append' || operation.kind === 'read-list') lists.add(operation.key);
      else if (operation.kind === 'write' || operation.kind === 'read-register') registers.add(operation.key);
    }
  }
  return { lists, registers };
}
