/** Runs a core's ready tasks, and keeps its other clients served while one statement takes long. */
import type { FromWorker } from '../worker-messages.ts';
import type { Connection } from './connection.ts';
import type { Admission } from './scheduling/admission.ts';
import type { BatchScheduler } from './scheduling/scheduler.ts';
import type { Host } from './vfs/host.ts';
import type { VolumeState } from './volume-state.ts';

/** The longest that buffered messages wait to be flushed while a statement runs. */
const FLUSH_DELAY_MS = 1;
/** A statement still running after this long will not be offloaded, so other clients are served during it. */
const LONG_STATEMENT_MS = 15;
/** How often other clients are served during a long statement. */
const SERVE_INTERVAL_MS = 1;

interface RunnerParts {
  readonly host: Host;
  readonly volume: VolumeState;
  readonly scheduler: BatchScheduler;
  readonly admission: Admission;
  readonly canOffload: boolean;
  hasFailed(): boolean;
  post(message: FromWorker): void;
}

export class TaskRunner {
  /** True while other clients are served from inside a statement. */
  isNested = false;
  readonly #core: RunnerParts;
  #lastFlushMs = 0;
  #sliceStartMs = 0;
  #lastServedMs = 0;
  /** True if reads may have been offloaded only because this thread was busy. */
  #wasBusy = false;

  constructor(core: RunnerParts) {
    this.#core = core;
  }

  run(startMs: number, maxMs: number): void {
    this.#core.volume.source.takeResponses();
    this.#sliceStartMs = startMs;
    this.#core.admission.advance(startMs);
    while (this.#core.scheduler.runOne()) {
      if (this.#wasBusy) this.#hasTime();
      this.#sliceStartMs = this.#core.host.nowMs();
      this.#core.admission.advance(this.#sliceStartMs);
      if (this.#core.hasFailed() || this.#sliceStartMs - startMs >= maxMs) break;
    }
    this.#core.volume.source.sendGroup();
    this.#core.volume.advance();
  }

  /** Flushes messages during a statement, so that responses to other clients do not wait for it. */
  duringStatement(writer: Connection | null): void {
    const nowMs = this.#core.host.nowMs();
    if (nowMs - this.#lastFlushMs < FLUSH_DELAY_MS) return;
    this.#lastFlushMs = nowMs;
    if (nowMs - this.#sliceStartMs >= FLUSH_DELAY_MS) this.#core.volume.source.sendGroup();
    this.#core.host.flush();
    if (writer?.execution != null) this.#core.host.showProgress?.(writer.execution.run, writer.changedPages);
  }

  /** Serves other clients from inside a long statement, and offloads their reads to reader threads. */
  serveOthers(): void {
    if (this.isNested || !this.#core.canOffload) return;
    const nowMs = this.#core.host.nowMs();
    if (nowMs - this.#sliceStartMs < LONG_STATEMENT_MS || nowMs - this.#lastServedMs < SERVE_INTERVAL_MS)
      return;
    this.#lastServedMs = nowMs;
    this.isNested = true;
    this.#wasBusy = true;
    this.#core.host.takeMessages();
    this.#core.volume.source.takeResponses();
    this.#core.scheduler.runNested();
    this.isNested = false;
    this.#core.host.flush();
  }

  #hasTime(): void {
    this.#wasBusy = false;
    for (const { isLong } of this.#core.volume.offloads) {
      if (isLong) continue;
      this.#core.post({ kind: 'has-time' });
      return;
    }
  }
}
