/**
 * One child process of `up`: a `tidemark storage-node` or `compute-node`. It runs in its own session, so that
 * Ctrl-C reaches only `up`, which stops its children in order. An IPC channel makes it exit when `up` does.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { closeSync, fstatSync, openSync, readFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { withoutNodeFlags } from '../../src/adapters/node-flags.ts';
import { type ErrorBody, TidemarkError } from '../../src/base/errors.ts';
import {
  AWAIT_PARENT,
  type NodeNotice,
  notifyChild,
  type StopRequest,
  type StopResponse,
} from './notices.ts';
import { parseReadyLine, type ReadyLine } from './ready-line.ts';

export interface ChildSpec {
  readonly name: string;
  /** The path of the `tidemark` script. */
  readonly commandPath: string;
  readonly args: readonly string[];
  readonly nodeArgs: readonly string[];
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly logPath: string;
  readonly onNotice: (notice: NodeNotice) => void;
  /** Resolves when the child's dependencies are ready. Until then, the child only loads its code. */
  readonly startsAfter?: Promise<unknown>;
}

export type ExitReason =
  { readonly kind: 'exit'; readonly code: number } | { readonly kind: 'signal'; readonly signal: string };

/** Variables that are removed from a child's environment because they could conflict with its flags. */
const HIDDEN_VARIABLES = [
  'TIDEMARK_CONFIG',
  'TIDEMARK_AZ',
  'TIDEMARK_LISTEN',
  'TIDEMARK_JOIN',
  'TIDEMARK_ADVERTISE',
  'TIDEMARK_ADVERTISE_URL',
];
/**
 * glibc keeps freed memory in one arena per thread: a storage node under load uses 113 MB, or 100 MB with two
 * arenas. A write or flush that waits for LevelDB's compactions occupies a thread of Node.js's pool, and with the
 * usual four, reads and the journal would wait too. Both must be set before the process starts. Journals are smaller than usual because startup
 * reads and writes them in full, which is slow for six on one disk.
 */
const DEFAULT_VARIABLES = {
  MALLOC_ARENA_MAX: '2',
  UV_THREADPOOL_SIZE: '12',
  TIDEMARK_JOURNAL_BYTES: '16MiB',
  // All nodes share one disk, so none could keep serving while it hangs.
  TIDEMARK_BLOCKING_IO: 'yes',
};
const LOG_TAIL_CHARS = 2_000;

export class Child {
  readonly spec: ChildSpec;
  readonly ended: Promise<ExitReason>;
  /** Resolves with the child's ready line, or rejects with the reason why it did not start. */
  readonly ready: Promise<Extract<ReadyLine, { ready: true }>>;
  /** True once `kill` was called, so that the child's end is no failure. */
  isKilled = false;
  readonly #process: ChildProcess;
  /** Where this process's own lines begin in the log. */
  readonly #logStart: number;
  #isReady = false;
  #onResponse: (response: StopResponse | null) => void = () => {};

  constructor(spec: ChildSpec) {
    this.spec = spec;
    const log = openSync(spec.logPath, 'a');
    this.#logStart = fstatSync(log).size;
    const env = withoutNodeFlags({ ...DEFAULT_VARIABLES, ...spec.env });
    for (const name of HIDDEN_VARIABLES) delete env[name];
    if (spec.startsAfter !== undefined) env[AWAIT_PARENT] = 'yes';
    this.#process = spawn(process.execPath, [...spec.nodeArgs, spec.commandPath, ...spec.args], {
      detached: true,
      stdio: ['ignore', 'pipe', log, 'ipc'],
      env,
    });
    closeSync(log);
    spec.startsAfter?.then(
      () => notifyChild(this.#process),
      () => undefined,
    );
    this.#process.on('message', (message: NodeNotice | StopResponse) =>
      'notice' in message ? spec.onNotice(message) : this.#onResponse(message),
    );
    this.ended = new Promise((resolve) => {
      this.#process.on('exit', (code, signal) =>
        resolve(signal === null ? { kind: 'exit', code: code ?? 1 } : { kind: 'signal', signal }),
      );
      this.#process.on('error', () => resolve({ kind: 'exit', code: 1 }));
    });
    void this.ended.then(() => this.#onResponse(null));
    this.ready = this.#waitUntilReady();
    this.ready.catch(() => undefined);
  }

  get pid(): number | undefined {
    return this.#process.pid;
  }

  get hasEnded(): boolean {
    return this.#process.exitCode !== null || this.#process.signalCode !== null;
  }

  get isServing(): boolean {
    return this.#isReady && !this.isKilled && !this.hasEnded;
  }

  /** Sends one request at a time to a process of several storage nodes. Returns null if it does not serve, or ends. */
  async ask(request: StopRequest): Promise<StopResponse | null> {
    if (!this.isServing) return null;
    return new Promise((resolve) => {
      this.#onResponse = resolve;
      this.#process.send(request, () => undefined);
    });
  }

  /** Sends SIGTERM, then SIGKILL after `graceMs`. `doAllEnd` announces that the whole cluster is stopping. */
  async stop(graceMs: number, doAllEnd = false): Promise<void> {
    if (this.hasEnded) return;
    if (doAllEnd) notifyChild(this.#process, 'all end');
    const timer = setTimeout(() => this.kill(), graceMs);
    this.#process.kill('SIGTERM');
    await this.ended;
    clearTimeout(timer);
  }

  kill(): void {
    this.isKilled = true;
    this.#process.kill('SIGKILL');
  }

  async #waitUntilReady(): Promise<Extract<ReadyLine, { ready: true }>> {
    // The exit of a process can be reported before its last output, so only the end of the output counts.
    const line = await this.#firstLine();
    if (line === null) {
      const reason = await this.ended;
      throw new TidemarkError(
        'UNAVAILABLE',
        `${this.spec.name} exited during startup (${reasonText(reason)})${this.#logTail()}`,
        {
          nextStep: `Its log is ${this.spec.logPath}.`,
        },
      );
    }
    this.#isReady = line.ready;
    if (line.ready) return line;
    throw errorOf(line.error, this.spec.name, `Its log is ${this.spec.logPath}.`);
  }

  #firstLine(): Promise<ReadyLine | null> {
    return new Promise((resolve) => {
      const stdout = this.#process.stdout!;
      createInterface({ input: stdout }).on('line', (line) => {
        const parsed = parseReadyLine(line);
        if (parsed !== null) resolve(parsed);
      });
      stdout.on('close', () => resolve(null));
      this.#process.on('error', () => resolve(null));
    });
  }

  #logTail(): string {
    try {
      const tail = readFileSync(this.spec.logPath)
        .toString('utf8', this.#logStart)
        .slice(-LOG_TAIL_CHARS)
        .trimEnd();
      return tail === '' ? '' : `:\n${tail.split('\n').slice(-8).join('\n')}\n`;
    } catch {
      return '';
    }
  }
}

/** Rebuilds an error that another process reported. `who` names that process in the message. */
export function errorOf(
  { code, message, nextStep }: ErrorBody,
  who?: string,
  advice?: string,
): TidemarkError {
  const next = nextStep ?? advice;
  return new TidemarkError(
    code as TidemarkError['code'],
    who === undefined ? message : `${who}: ${message}`,
    next === undefined ? {} : { nextStep: next },
  );
}

export function reasonText(reason: ExitReason): string {
  return reason.kind === 'signal' ? reason.signal : `exit code ${reason.code}`;
}
