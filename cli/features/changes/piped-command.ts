/**
 * Feeds lines to a shell command in batches, for `tidemark changes --pipe-to`. A program in an ordinary pipe
 * never confirms what it has stored, and may hold lines back until its input ends. Here its input does end,
 * and its exit code is the confirmation.
 */
import { type ChildProcessByStdio, spawn } from 'node:child_process';
import type { Writable } from 'node:stream';
import { badRequest, type TidemarkError } from '../../../src/base/errors.ts';

/** A run of the command receives the lines of this long, which spreads the cost of starting it. */
const BATCH_MS = 1_000;

interface Batch {
  readonly child: ChildProcessByStdio<Writable, null, null>;
  /** Resolves with the reason why the run failed, or with null. */
  readonly ended: Promise<string | null>;
  readonly timer: NodeJS.Timeout;
}

export class PipedCommand {
  readonly #command: string;
  readonly #onStored: (cursor: string | undefined) => void;
  #batch: Batch | null = null;
  #cursor: string | undefined;
  /** Orders the writes and the ends of batches. After a failure, it stays rejected. */
  #work = Promise.resolve();
  #isAbandoned = false;

  /** `onStored` receives a cursor once the command has succeeded for all lines before it. */
  constructor(command: string, onStored: (cursor: string | undefined) => void) {
    this.#command = command;
    this.#onStored = onStored;
  }

  /** Rejects if an earlier run of the command has failed. */
  write(text: string, cursor: string | undefined): Promise<void> {
    return this.#inTurn(async () => {
      this.#cursor = cursor;
      if (text === '') {
        if (this.#batch === null) this.#onStored(cursor);
        return;
      }
      this.#batch ??= this.#start();
      const { stdin } = this.#batch.child;
      if (await new Promise((resolve) => stdin.write(text, resolve)))
        throw await this.#failureOf(this.#batch);
    });
  }

  /** Ends the input of the running command, and waits for it. Rejects if it or an earlier run has failed. */
  flush(): Promise<void> {
    return this.#inTurn(async () => {
      const batch = this.#batch;
      if (batch === null) return;
      this.#batch = null;
      clearTimeout(batch.timer);
      batch.child.stdin.end();
      if ((await batch.ended) !== null) throw await this.#failureOf(batch);
      if (!this.#isAbandoned) this.#onStored(this.#cursor);
    });
  }

  /** Confirms nothing from now on. A command that got the same signal may exit with 0 before it is done. */
  abandon(): void {
    this.#isAbandoned = true;
  }

  #inTurn(step: () => Promise<void>): Promise<void> {
    this.#work = this.#work.then(step);
    return this.#work;
  }

  #start(): Batch {
    const child = spawn(this.#command, { shell: true, stdio: ['pipe', 'inherit', 'inherit'] });
    // A write that fails also reports that to its callback.
    child.stdin.on('error', () => undefined);
    const ended = new Promise<string | null>((resolve) => {
      child.on('error', ({ message }) => resolve(`could not be started (${message})`));
      child.on('exit', (code, signal) => {
        if (code !== 0) resolve(signal === null ? `exited with code ${code}` : `was ended by ${signal}`);
        else resolve(child.stdin.writableEnded ? null : 'exited before the end of its input');
      });
    });
    // The next write or flush reports a failure.
    const timer = setTimeout(() => this.flush().catch(() => undefined), BATCH_MS);
    return { child, ended, timer };
  }

  async #failureOf({ ended, timer }: Batch): Promise<TidemarkError> {
    clearTimeout(timer);
    const why = (await ended) ?? 'did not read all of its input';
    return badRequest(`the command of --pipe-to ${why}`, {
      nextStep:
        'The cursor file has not passed its lines. Remove the cause, and run `tidemark changes` again.',
    });
  }
}
