/** A `tidemark` command that runs beside a test, with all that it has printed. */
import { type ChildProcess, type SpawnOptions, spawn } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';

export class Command {
  /** stdout and stderr together. */
  output = '';
  stdout = '';
  /** Resolves with the exit code, or null after a signal. */
  readonly ended: Promise<number | null>;
  readonly process: ChildProcess;
  #hasEnded = false;

  constructor(program: string, args: readonly string[], options: SpawnOptions, input = '') {
    this.process = spawn(program, args, options);
    this.process.stdin?.on('error', () => undefined).end(input);
    this.process.stdout?.on('data', (chunk) => {
      this.stdout += chunk;
      this.output += chunk;
    });
    this.process.stderr?.on('data', (chunk) => {
      this.output += chunk;
    });
    this.ended = new Promise((resolve) => this.process.on('close', resolve));
    void this.ended.then(() => {
      this.#hasEnded = true;
    });
  }

  get hasEnded(): boolean {
    return this.#hasEnded;
  }

  /** Resolves with the match. Rejects if the command ends without it. */
  async prints(pattern: RegExp): Promise<string> {
    for (;;) {
      const hadEnded = this.#hasEnded;
      const [match] = pattern.exec(this.output) ?? [];
      if (match !== undefined) return match;
      if (hadEnded) throw new Error(`the command ended without ${pattern}:\n${this.output}`);
      await sleep(50);
    }
  }

  /** Resolves with stdout. Rejects unless the command succeeds. */
  async result(): Promise<string> {
    const code = await this.ended;
    if (code !== 0) throw new Error(`the command ended with ${code}:\n${this.output}`);
    return this.stdout.trim();
  }

  async stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<number | null> {
    this.process.kill(signal);
    return this.ended;
  }
}

export const INVITATION = /tm1_[\w-]+(?=\s)/;
