/** Starts, kills and stops the applications, and reports any that ends by itself. */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { openSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { type ApplicationConfig, stopFile } from './applications/worker.ts';
import type { Recorder } from './history.ts';

export const APPLICATIONS = ['web', 'native', 'embedded', 'replica'] as const;
type Kind = ApplicationConfig['kind'];
type SharedConfig = Omit<ApplicationConfig, 'kind' | 'firstId'>;

const IDS_PER_START = 10_000_000;
/** An application that has not finished its last requests by then is waiting for a response that never comes. */
const STOP_TIMEOUT_MS = 90_000;

export class ApplicationProcesses {
  readonly #config: SharedConfig;
  readonly #record: Recorder;
  readonly #running = new Map<Kind, { readonly child: ChildProcess; readonly exited: Promise<unknown> }>();
  #starts = 0;

  constructor(config: SharedConfig, record: Recorder) {
    this.#config = config;
    this.#record = record;
  }

  async start(kind: Kind, own: Partial<SharedConfig> = {}): Promise<void> {
    const config: ApplicationConfig = {
      ...this.#config,
      ...own,
      kind,
      firstId: ++this.#starts * IDS_PER_START,
    };
    const log = openSync(join(config.directory, `${kind}.log`), 'a');
    const child = fork(join(import.meta.dirname, 'applications/main.js'), [JSON.stringify(config)], {
      stdio: ['ignore', log, log, 'ipc'],
    });
    const exited = once(child, 'exit').then(([code, signal]) => {
      if (child.killed || code === 0) return;
      this.#record({ kind: 'violation', text: `the ${kind} application ended (${code ?? signal})` });
    });
    this.#running.set(kind, { child, exited });
    await Promise.race([once(child, 'message'), exited]);
  }

  async kill(kind: Kind): Promise<void> {
    const running = this.#running.get(kind);
    running?.child.kill('SIGKILL');
    await running?.exited;
  }

  /** Lets every application finish what it has begun. */
  async stop(): Promise<void> {
    writeFileSync(stopFile(this.#config.directory), '');
    const timeout = sleep(STOP_TIMEOUT_MS, 'timeout', { ref: false });
    for (const [kind, { exited }] of this.#running) {
      if ((await Promise.race([exited, timeout])) !== 'timeout') continue;
      this.#record({ kind: 'violation', text: `a request of the ${kind} application never ended` });
      await this.kill(kind);
    }
  }
}
