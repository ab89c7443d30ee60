/**
 * Tracks an engine's running batches, so that operators can list and kill them. Ids are never reused, so an
 * id identifies one batch across all compute nodes and their incarnations.
 */
import { randomInt } from 'node:crypto';
import { TidemarkError } from '../../src/base/errors.ts';
import type { ProgramSource } from './worker-messages.ts';

/** Listings truncate SQL text to this length. */
const MAX_SHOWN_CHARACTERS = 1_024;
/** Characters that are easy to distinguish, read aloud and type. */
const ID_LETTERS = '23456789abcdefghjkmnpqrstuvwxyz';
/** The random id of this process's incarnation, one of 31^8. */
const LIFE = Array.from({ length: 8 }, () => ID_LETTERS[randomInt(ID_LETTERS.length)]).join('');
let lastNumber = 0;

export interface RunningStatement {
  readonly id: string;
  /** The volume, as NAME or NAME@WHEN. */
  readonly volume: string;
  readonly ageMs: number;
  /** `client` while results are unconsumed, `quorum` while storage nodes lag, null if running or unknown. */
  readonly waitsFor: 'client' | 'quorum' | null;
  /** The SQL as sent, truncated, with a batch's statements joined. Parameter values are not shown. */
  readonly sql: string;
}

/** A batch as operators see it, wherever it runs. */
export interface ListedRun {
  readonly waitsFor: RunningStatement['waitsFor'];
  /** Settles when the batch has stopped completely. */
  readonly finished: Promise<unknown>;
  fail(error: unknown): void;
}

interface Program {
  readonly number: number;
  readonly startMs: number;
  readonly source: ProgramSource;
  readonly run: ListedRun;
  previous: Program | null;
  next: Program | null;
}

export class RunningPrograms {
  readonly #volume: string;
  /**
   * The head of a linked list. A Map would produce garbage for each of these short-lived entries, which V8
   * keeps until its next full collection.
   */
  #first: Program | null = null;
  #last: Program | null = null;

  constructor(volume: string) {
    this.#volume = volume;
  }

  /** Registers a batch and returns the entry to pass to `end`. */
  begin(source: ProgramSource, run: ListedRun): Program {
    lastNumber += 1;
    const previous = this.#last;
    const program: Program = {
      number: lastNumber,
      startMs: performance.now(),
      source,
      run,
      previous,
      next: null,
    };
    if (previous === null) this.#first = program;
    else previous.next = program;
    this.#last = program;
    return program;
  }

  end(program: Program): void {
    const { previous, next } = program;
    if (previous === null) this.#first = next;
    else previous.next = next;
    if (next === null) this.#last = previous;
    else next.previous = previous;
    program.previous = null;
    program.next = null;
  }

  /** Returns the running batches, oldest first. */
  list(): readonly RunningStatement[] {
    return [...this.#all()].map((program) => this.#statement(program));
  }

  /** Kills a batch, or returns null if it is not running here. `ended` resolves once it has stopped. */
  kill(id: string): { readonly statement: RunningStatement; readonly ended: Promise<void> } | null {
    const number = numberOf(id);
    const program = [...this.#all()].find((other) => other.number === number);
    if (program === undefined) return null;
    const statement = this.#statement(program);
    const over = (): void => {};
    const ended = program.run.finished.then(over, over);
    program.run.fail(
      new TidemarkError('KILLED', 'the statement was cancelled by an operator of the compute node', {
        nextStep: 'Check with the operator before you retry. If a transaction is open, send ROLLBACK.',
      }),
    );
    return { statement, ended };
  }

  *#all(): Generator<Program> {
    for (let program = this.#first; program !== null; program = program.next) yield program;
  }

  #statement({ number, startMs, source, run }: Program): RunningStatement {
    return {
      id: `${LIFE}-${number}`,
      volume: this.#volume,
      ageMs: Math.round(performance.now() - startMs),
      waitsFor: run.waitsFor,
      sql: textOf(source),
    };
  }
}

/** Returns true if a batch with this id started in this process, even if it has since ended. */
export function wasRunningHere(id: string): boolean {
  const number = numberOf(id);
  return number !== null && number >= 1 && number <= lastNumber;
}

function numberOf(id: string): number | null {
  const [life, digits = '', ...rest] = id.split('-');
  return life === LIFE && rest.length === 0 && /^[1-9]\d{0,15}$/.test(digits) ? Number(digits) : null;
}

function textOf(source: ProgramSource): string {
  switch (source.kind) {
    case 'steps': {
      let text = '';
      for (const { statement } of source.steps) {
        if (text.length > MAX_SHOWN_CHARACTERS) break;
        text += `${text === '' ? '' : '; '}${statement.sql.slice(0, MAX_SHOWN_CHARACTERS + 1)}`;
      }
      return shortened(text);
    }
    case 'script':
    case 'describe':
      return shortened(source.sql);
    case 'changeset':
      return 'a merge';
  }
}

function shortened(text: string): string {
  return text.length <= MAX_SHOWN_CHARACTERS ? text : `${text.slice(0, MAX_SHOWN_CHARACTERS - 1)}…`;
}
