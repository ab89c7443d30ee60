/**
 * Submits the worker's MTRs to the volume in order, and signals the worker when to stop writing.
 *
 * 1. The volume assigns each MTR the CPL that the worker predicted; anything else is a bug.
 * 2. If the volume is overloaded, the MTR and all later ones queue here, and the worker starts no write.
 * 3. Any other refusal is fatal: the worker is then ahead of the log, so the engine ends.
 * 4. A large commit stays first in the queue until its last record is submitted.
 */
import { assert } from '../../src/base/assert.ts';
import { largeCommitAbandoned } from '../../src/base/deposed.ts';
import { isTidemarkError, TidemarkError } from '../../src/base/errors.ts';
import type { Lsn } from '../../src/log/lsn.ts';
import type { VolumeLog } from '../log/volume-log.ts';
import type { WriteObstacle } from '../log/write-obstacle.ts';
import { LargeCommitSource } from './large-commit-source.ts';
import { unpackChanges } from './mtr-packing.ts';
import type { SharedState } from './shared-state.ts';

/** How long one wait for a writable volume lasts before it is renewed. */
const RENEW_MS = 60_000;

interface WaitingMtr {
  readonly cpl: Lsn;
  readonly changes: Uint8Array;
  readonly inLine: number;
  /** True if the main thread has made it, so that the worker does not count it. */
  readonly isShort?: boolean;
}

export class MtrIntake {
  readonly #volume: VolumeLog;
  readonly #shared: SharedState;
  readonly #onUpdates: () => void;
  readonly #onObstacle: (obstacle: WriteObstacle | null) => void;
  readonly #onRefused: (error: TidemarkError) => void;
  readonly #waiting: (WaitingMtr | LargeCommitSource)[] = [];
  #sending: LargeCommitSource | null = null;
  #reported: WriteObstacle | null = null;
  #isWatching = false;
  #isClosed = false;

  constructor(
    volume: VolumeLog,
    shared: SharedState,
    handlers: {
      readonly onUpdates: () => void;
      readonly onObstacle: (obstacle: WriteObstacle | null) => void;
      readonly onRefused: (error: TidemarkError) => void;
    },
  ) {
    this.#volume = volume;
    this.#shared = shared;
    this.#onUpdates = handlers.onUpdates;
    this.#onObstacle = handlers.onObstacle;
    this.#onRefused = handlers.onRefused;
  }

  /** True if no MTR is queued. */
  get isEmpty(): boolean {
    return this.#waiting.length === 0;
  }

  take(mtr: WaitingMtr | LargeCommitSource): void {
    this.#waiting.push(mtr);
    if (this.#waiting.length === 1) this.#submitWaiting();
  }

  onLargePart(packed: Uint8Array): void {
    this.#sending?.onPart(packed);
  }

  /** Updates the worker's `writable` flag. Call it after anything that may have changed writability. */
  updateWritable(): void {
    if (this.#isClosed) return;
    const isWritable = this.#volume.writable && this.isEmpty;
    if (isWritable !== (this.#shared.flag('writable') === 1)) {
      this.#shared.setFlag('writable', isWritable ? 1 : 0);
      if (isWritable) this.#onUpdates();
    }
    this.#reportObstacle(isWritable ? null : this.#volume.obstacle);
    if (!isWritable) void this.#watch();
  }

  #reportObstacle(obstacle: WriteObstacle | null): void {
    const { why, isPersistent } = this.#reported ?? {};
    if (obstacle?.why === why && obstacle?.isPersistent === isPersistent) return;
    this.#reported = obstacle;
    this.#onObstacle(obstacle);
  }

  /** Waits until no MTR is queued. Rejects with NO_QUORUM or DISK_FULL after `timeoutMs`. */
  async drain(timeoutMs: number): Promise<void> {
    while (!this.#isClosed && !this.isEmpty) {
      await this.#volume.whenWritable(timeoutMs);
      this.#submitWaiting();
    }
  }

  close(): void {
    this.#isClosed = true;
    for (const mtr of this.#waiting.splice(0)) if (mtr instanceof LargeCommitSource) mtr.abandon();
  }

  #submitWaiting(): void {
    for (let next = this.#waiting[0]; next !== undefined; next = this.#waiting[0]) {
      if (next instanceof LargeCommitSource) {
        if (this.#sending === null) void this.#submitLarge(next);
        return;
      }
      try {
        const { cpl } = this.#volume.submit({ changes: unpackChanges(next.changes) }, next.inLine);
        assert(cpl === next.cpl, `the volume assigned CPL ${cpl}, but the SQL engine expected ${next.cpl}`);
      } catch (error) {
        if (isTidemarkError(error, 'OVERLOADED')) return;
        if (!isTidemarkError(error)) throw error;
        this.close();
        this.#onRefused(error);
        return;
      }
      this.#waiting.shift();
      if (next.isShort !== true) this.#shared.add('mtrBytesTaken', next.changes.length);
    }
  }

  async #submitLarge(commit: LargeCommitSource): Promise<void> {
    this.#sending = commit;
    try {
      const { cpl } = await this.#volume.submitLarge(commit);
      assert(cpl === commit.cpl, `the volume assigned CPL ${cpl}, but the SQL engine expected ${commit.cpl}`);
    } catch (error) {
      if (!isTidemarkError(error)) throw error;
      this.close();
      // Other clients' smaller transactions may still fit, so they are retried on the reopened volume.
      if (error.code === 'DISK_FULL') commit.refusal = error;
      this.#onRefused(commit.refusal === null ? error : largeCommitAbandoned(error));
      return;
    }
    this.#sending = null;
    this.#waiting.shift();
    this.#submitWaiting();
    this.updateWritable();
  }

  async #watch(): Promise<void> {
    if (this.#isWatching) return;
    this.#isWatching = true;
    // `#submitLarge` goes on by itself when it is done.
    while (!this.#isClosed && this.#sending === null && !(this.#volume.writable && this.isEmpty)) {
      try {
        await this.#volume.whenWritable(RENEW_MS);
      } catch (error) {
        if (isTidemarkError(error, 'NO_QUORUM') || isTidemarkError(error, 'DISK_FULL')) continue;
        // The volume is deposed or closed. The listener for that event ends this engine.
        break;
      }
      this.#submitWaiting();
    }
    this.#isWatching = false;
    if (!this.#isClosed && this.#sending === null && this.#volume.writable) this.updateWritable();
  }
}

export function closedError(cause?: unknown): TidemarkError {
  return new TidemarkError('UNAVAILABLE', 'the SQL engine was closed', {
    cause,
    nextStep: 'Reconnect; the volume reopens automatically.',
  });
}
