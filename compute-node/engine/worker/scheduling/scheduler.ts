/**
 * Schedules the batches of all connections cooperatively on one thread. Each task is a generator, which
 * yields to let others run or to wait for an event. Ready tasks run in FIFO order, and a task that gives up
 * its time slice goes to the end of the queue.
 *
 * The scheduler never sleeps: the owner of the event loop calls the core's `turn`, and calls it again at
 * `nextDeadlineMs`. During a long statement, nestable tasks get time slices from inside it.
 */

export type Wait =
  /** The task lets other ready tasks run first. */
  | { readonly kind: 'turn' }
  /** The task waits until no other task is in the middle of its time slice. */
  | { readonly kind: 'free' }
  /** The task waits until `wake` is called or the deadline, if there is one, passes. */
  | { readonly kind: 'event'; readonly deadlineMs: number | null };

export type Wake = 'woken' | 'late';

export type Work = Generator<Wait, void, Wake>;

export class Task {
  readonly work: Work;
  readonly onEnd: () => void;
  /** True if the task is safe to run in the middle of another task's statement. */
  readonly isNestable: boolean;
  status: 'ready' | 'waiting' | 'ended' = 'ready';
  wake: Wake = 'woken';
  deadlineMs: number | null = null;

  constructor(work: Work, onEnd: () => void, isNestable: boolean) {
    this.work = work;
    this.onEnd = onEnd;
    this.isNestable = isNestable;
  }
}

export const TURN: Wait = { kind: 'turn' };
export const FREE: Wait = { kind: 'free' };

export class BatchScheduler {
  #ready: Task[] = [];
  #readyAt = 0;
  readonly #waiting = new Set<Task>();
  /** The tasks that must wait for the current time slice to end. */
  readonly #untilFree: Task[] = [];

  get hasReady(): boolean {
    return this.#readyAt < this.#ready.length || this.#untilFree.length > 0;
  }

  get hasTasks(): boolean {
    return this.hasReady || this.#waiting.size > 0;
  }

  start(work: Work, onEnd: () => void, isNestable = false): Task {
    const task = new Task(work, onEnd, isNestable);
    this.#ready.push(task);
    return task;
  }

  /** Makes a waiting task ready, because its event has or may have occurred. */
  wake(task: Task, wake: Wake = 'woken'): void {
    if (task.status !== 'waiting') return;
    this.#waiting.delete(task);
    task.status = 'ready';
    task.wake = wake;
    this.#ready.push(task);
  }

  wakeAll(): void {
    for (const task of [...this.#waiting]) this.wake(task);
  }

  wakeLate(nowMs: number): void {
    for (const task of [...this.#waiting]) {
      if (task.deadlineMs !== null && task.deadlineMs <= nowMs) this.wake(task, 'late');
    }
  }

  get nextDeadlineMs(): number | null {
    let next: number | null = null;
    for (const { deadlineMs } of this.#waiting) {
      if (deadlineMs !== null && (next === null || deadlineMs < next)) next = deadlineMs;
    }
    return next;
  }

  /** Gives each ready, nestable task one time slice from inside another task's slice. */
  runNested(): void {
    for (let left = this.#ready.length - this.#readyAt; left > 0; left -= 1) {
      const next = this.#ready[this.#readyAt] as Task;
      if (next.isNestable) {
        this.#runNext();
      } else {
        this.#readyAt += 1;
        this.#untilFree.push(next);
      }
    }
  }

  /** Runs one ready task for a time slice. Returns false if none is ready. */
  runOne(): boolean {
    if (this.#untilFree.length > 0) this.#ready.push(...this.#untilFree.splice(0));
    return this.#runNext();
  }

  #runNext(): boolean {
    const task = this.#ready[this.#readyAt];
    if (task === undefined) return false;
    this.#readyAt += 1;
    // A task refers to its whole batch, which an idle volume must not keep.
    if (
      this.#readyAt === this.#ready.length ||
      (this.#readyAt > 256 && this.#readyAt * 2 > this.#ready.length)
    ) {
      this.#ready = this.#ready.slice(this.#readyAt);
      this.#readyAt = 0;
    }
    const { value, done } = task.work.next(task.wake);
    task.wake = 'woken';
    if (done === true) {
      task.status = 'ended';
      task.onEnd();
    } else if (value.kind === 'turn') {
      this.#ready.push(task);
    } else if (value.kind === 'free') {
      this.#untilFree.push(task);
    } else {
      task.status = 'waiting';
      task.deadlineMs = value.deadlineMs;
      this.#waiting.add(task);
    }
    return true;
  }
}
