/** A caller that is waiting for the volume to accept writes. */
import { TidemarkError } from '../../../../src/base/errors.ts';
import type { WriteObstacle } from '../../write-obstacle.ts';

interface WritableWaiter {
  readonly deadlineMs: number;
  readonly timeoutMs: number;
  readonly resolve: () => void;
  readonly reject: (error: TidemarkError) => void;
}

export class WritableWaiters {
  #waiters: WritableWaiter[] = [];

  get isEmpty(): boolean {
    return this.#waiters.length === 0;
  }

  wait(timeoutMs: number, nowMs: number): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#waiters.push({ deadlineMs: nowMs + timeoutMs, timeoutMs, resolve, reject });
    });
  }

  resolveAll(): void {
    for (const waiter of this.#take()) waiter.resolve();
  }

  rejectAll(error: TidemarkError): void {
    for (const waiter of this.#take()) waiter.reject(error);
  }

  /** Rejects overdue waiters. `volume` gives the error its name, count of non-durable records and cause. */
  expire(
    nowMs: number,
    volume: {
      readonly name: string;
      readonly hardeningRecords: number;
      readonly obstacle?: WriteObstacle | null;
    },
  ): void {
    if (this.#waiters.every(({ deadlineMs }) => deadlineMs > nowMs)) return;
    const waiters = this.#take();
    this.#waiters = waiters.filter(({ deadlineMs }) => deadlineMs > nowMs);
    const { name, hardeningRecords, obstacle = null } = volume;
    const because = obstacle === null ? '' : ` (${obstacle.why})`;
    for (const { deadlineMs, timeoutMs, reject } of waiters) {
      if (deadlineMs > nowMs) continue;
      reject(
        new TidemarkError(
          obstacle?.code ?? 'NO_QUORUM',
          `${name} accepted no writes for ${timeoutMs} ms: ${hardeningRecords} records are waiting for a write quorum${because}`,
          {
            nextStep:
              obstacle?.nextStep ??
              'Run `tidemark status` to check that four of six storage nodes are up, then retry.',
          },
        ),
      );
    }
  }

  #take(): WritableWaiter[] {
    const waiters = this.#waiters;
    this.#waiters = [];
    return waiters;
  }
}
