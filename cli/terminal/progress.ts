/**
 * A progress bar that redraws one line of a terminal. It draws nothing on other outputs, where it would
 * clutter logs.
 */

import { formatBytes } from '../../src/base/format-bytes.ts';
import { printableLine } from './width.ts';

interface ProgressTarget {
  readonly isTTY?: boolean;
  readonly columns?: number;
  write(text: string): unknown;
}

const REDRAW_INTERVAL_MS = 100;
const BAR_CELLS = 24;

export class ProgressBar {
  readonly #target: ProgressTarget;
  readonly #label: string;
  readonly #unit: 'bytes' | 'rows';
  /** The first update. The rate is measured from it, because the duration of earlier work is unknown. */
  #first: { readonly atMs: number; readonly done: number } | null = null;
  #drawnMs = 0;
  #isDrawn = false;

  constructor(target: ProgressTarget, label: string, unit: 'bytes' | 'rows') {
    this.#target = target;
    this.#label = printableLine(label);
    this.#unit = unit;
  }

  /** Redraws the bar. `total` is null if it is unknown. */
  update(done: number, total: number | null): void {
    if (this.#target.isTTY !== true) return;
    const nowMs = performance.now();
    this.#first ??= { atMs: nowMs, done };
    if (nowMs - this.#drawnMs < REDRAW_INTERVAL_MS && done !== total) return;
    this.#drawnMs = nowMs;
    this.#isDrawn = true;
    const perSecond = (done - this.#first.done) / Math.max(0.001, (nowMs - this.#first.atMs) / 1000);
    const amount = this.#unit === 'bytes' ? formatBytes(done) : done.toLocaleString('en');
    const rate = this.#unit === 'bytes' ? formatBytes(perSecond) : Math.round(perSecond).toLocaleString('en');
    const bar = total === null || total === 0 ? '' : `${barText(done / total)} ${percent(done / total)}  `;
    const left = total === null ? '' : timeLeft((1_000 * (total - done)) / perSecond);
    const line = `${this.#label}  ${bar}${amount}${perSecond > 0 ? `  ${rate}/s${left}` : ''}`;
    this.#target.write(`\r\u001b[2K${line.slice(0, Math.max(20, (this.#target.columns ?? 80) - 1))}`);
  }

  /** Erases the bar, which must happen before other output is written. */
  clear(): void {
    if (this.#isDrawn) this.#target.write('\r\u001b[2K');
    this.#isDrawn = false;
  }
}

function barText(share: number): string {
  const cells = Math.round(Math.min(1, share) * BAR_CELLS);
  return `[${'█'.repeat(cells)}${'·'.repeat(BAR_CELLS - cells)}]`;
}

function percent(share: number): string {
  return `${Math.floor(Math.min(1, share) * 100)}%`.padStart(4);
}

/** Formats the remaining time, or returns an empty string if it is under a second. */
function timeLeft(ms: number): string {
  return ms < 1_000 ? '' : `  ${formatDuration(Math.ceil(ms / 1_000) * 1_000).replace('.0 s', ' s')} left`;
}

export function formatDuration(ms: number): string {
  if (ms < 1_000) return `${ms.toFixed(ms < 10 ? 1 : 0)} ms`;
  const seconds = Math.floor(ms / 1_000);
  if (seconds < 60) return `${(ms / 1_000).toFixed(1)} s`;
  const minutes = Math.floor(seconds / 60);
  if (minutes < 60) return `${minutes} min ${seconds % 60} s`;
  const hours = Math.floor(minutes / 60);
  return hours < 48 ? `${hours} h ${minutes % 60} min` : `${Math.floor(hours / 24)} d ${hours % 24} h`;
}
