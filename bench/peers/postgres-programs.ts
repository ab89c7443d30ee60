/** Runs the programs of an installed PostgreSQL, as its own user if this process is root. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { chownSync, existsSync, readdirSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { PostgresConnection } from '../drivers/postgres.ts';
import type { SuiteScope } from '../suite.ts';
import { endWithBenchmark } from './left-behind.ts';
import { findUser } from './system.ts';

export const READY_TIMEOUT_MS = 60_000;
const INSTALLATIONS = '/usr/lib/postgresql';
/** A recovery is timed until its first connection. */
const POLL_MS = 20;

export interface Server {
  readonly pid: number;
  readonly port: number;
  readonly data: string;
  stop(): Promise<void>;
}

export class PostgresPrograms {
  readonly #folder: string;
  readonly #user = findUser('postgres');

  private constructor(folder: string) {
    this.#folder = folder;
  }

  /** Returns the newest installed version, or null. */
  static find(): PostgresPrograms | null {
    if (!existsSync(INSTALLATIONS)) return null;
    const versions = readdirSync(INSTALLATIONS).sort((a, b) => Number(b) - Number(a));
    const folders = versions.map((version) => join(INSTALLATIONS, version, 'bin'));
    const found = folders.find((folder) => existsSync(join(folder, 'postgres')));
    return found === undefined ? null : new PostgresPrograms(found);
  }

  /** Lets the programs write to a directory. */
  own(directory: string): void {
    if (this.#user !== null) chownSync(directory, this.#user.uid, this.#user.gid);
  }

  async call(name: string, args: readonly string[]): Promise<void> {
    await promisify(execFile)(join(this.#folder, name), [...args], { cwd: tmpdir(), ...this.#user });
  }

  /** Resolves when the server accepts connections. It stops when its context ends, at the latest. */
  async start(data: string, port: number, context: SuiteScope): Promise<Server> {
    const child = spawn(join(this.#folder, 'postgres'), ['-D', data], { stdio: 'ignore', ...this.#user });
    const gone = once(child, 'exit');
    endWithBenchmark(child);
    const stop = async (): Promise<void> => {
      // SIGINT requests a fast shutdown. The clients have already disconnected.
      child.kill('SIGINT');
      await gone;
    };
    context.closeLater(stop);
    for (const deadlineMs = performance.now() + READY_TIMEOUT_MS; ; await sleep(POLL_MS)) {
      if (child.exitCode !== null)
        throw new Error(`PostgreSQL exited with code ${child.exitCode} during startup`);
      try {
        (await PostgresConnection.open(port)).close();
        return { pid: child.pid!, port, data, stop };
      } catch (error) {
        if (performance.now() > deadlineMs) throw error;
      }
    }
  }
}
