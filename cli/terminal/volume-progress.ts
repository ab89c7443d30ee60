/** Shows on stderr how far a command on many volumes has come, and what the oldest unfinished one is doing. */
import type { CliContext } from './context.ts';
import { formatDuration } from './progress.ts';
import { printableLine } from './width.ts';

const MAX_NAMES = 3;
const REDRAW_MS = 250;
/** Outside a terminal, progress is printed this often. */
const LOGGED_PROGRESS_MS = 5_000;
const CLEAR_LINE = '\r\u001b[2K';

export function someNames(names: readonly string[]): string {
  const shown = names.length > MAX_NAMES ? [...names.slice(0, MAX_NAMES - 1), '…', names.at(-1)] : names;
  return printableLine(`${shown.join(', ')}${names.length > MAX_NAMES ? ` (${names.length} in all)` : ''}`);
}

export class VolumeProgress {
  /** What each unfinished volume is doing. */
  readonly running = new Map<string, string>();
  done = 0;
  total: number;
  readonly #stderr: CliContext['stderr'];
  readonly #startedAtMs = performance.now();
  readonly #timer: NodeJS.Timeout;

  constructor({ stderr }: CliContext, total: number) {
    this.#stderr = stderr;
    this.total = total;
    this.#timer = setInterval(() => this.#draw(), stderr.isTTY ? REDRAW_MS : LOGGED_PROGRESS_MS);
  }

  /** Returns the last line of the output. `counts` has the number of volumes by their outcome. */
  summary(counts: Readonly<Record<string, number>>): string {
    const parts = Object.entries(counts).flatMap(([label, count]) => (count > 0 ? `${count} ${label}` : []));
    const total = Object.values(counts).reduce((sum, count) => sum + count, 0);
    const volumes = `${total.toLocaleString('en')} volume${total === 1 ? '' : 's'}`;
    return `${volumes}: ${parts.join(', ')}, in ${formatDuration(performance.now() - this.#startedAtMs)}.\n`;
  }

  /** Erases the line, which must happen before other output is written. */
  clear(): void {
    if (this.#stderr.isTTY) this.#stderr.write(CLEAR_LINE);
  }

  stop(): void {
    clearInterval(this.#timer);
    this.clear();
  }

  #draw(): void {
    const stderr = this.#stderr;
    const [oldest] = this.running;
    const parts = [
      formatDuration(Math.floor((performance.now() - this.#startedAtMs) / 1_000) * 1_000),
      ...(this.total > 1 ? [`${this.done} of ${this.total} volumes`] : []),
      ...(oldest === undefined ? [] : [oldest.join(': ')]),
    ];
    const line = printableLine(`Working for ${parts.join(', ')}`);
    stderr.write(stderr.isTTY ? `${CLEAR_LINE}${line.slice(0, (stderr.columns ?? 80) - 1)}` : `${line}\n`);
  }
}
