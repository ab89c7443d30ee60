/**
 * Keeps one child process running. It reports each exit and restarts the child, with a backoff that grows
 * while the child keeps failing.
 */
import { RestartPauses, startWhenFree } from '../../src/adapters/restarts.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import { Child, type ChildSpec, reasonText } from './child.ts';

export type SupervisorEvent =
  | { readonly kind: 'died'; readonly name: string; readonly reason: string; readonly restartInMs: number }
  | { readonly kind: 'restarted'; readonly name: string }
  | {
      readonly kind: 'restart-failed';
      readonly name: string;
      readonly error: Error;
      readonly restartInMs: number;
    };

export class Supervisor {
  /** A change applies from the next restart. */
  spec: ChildSpec;
  readonly #onEvent: (event: SupervisorEvent) => void;
  #child: Child | null = null;
  #isStopping = false;
  readonly #pauses = new RestartPauses();
  #timer: NodeJS.Timeout | null = null;

  constructor(spec: ChildSpec, onEvent: (event: SupervisorEvent) => void) {
    this.spec = spec;
    this.#onEvent = onEvent;
  }

  /** The latest child, which may have ended. */
  get child(): Child | null {
    return this.#child;
  }

  /** Starts the child for the first time. Rejects with the child's error if it cannot start. */
  start(): Promise<Awaited<Child['ready']>> {
    return startWhenFree(
      async () => {
        const child = this.#spawn();
        try {
          const ready = await child.ready;
          this.#watch(child);
          return ready;
        } catch (error) {
          await child.ended;
          throw error;
        }
      },
      () => !this.#isStopping,
    );
  }

  /** Skips the backoff if a restart is pending. */
  hurry(): void {
    if (this.#timer !== null) this.#restartIn(0);
  }

  /** Stops the child as `Child.stop` does, and cancels any restart. */
  async stop(graceMs: number, doAllEnd = false): Promise<void> {
    this.#isStopping = true;
    this.#cancelRestart();
    await this.#child?.stop(graceMs, doAllEnd);
  }

  kill(): void {
    this.#isStopping = true;
    void this.halt();
  }

  /** Kills the child, and starts no other until `restart`. */
  async halt(): Promise<void> {
    this.#cancelRestart();
    this.#child?.kill();
    await this.#child?.ended;
  }

  /** Starts a new child, after the last has ended. If that fails, it rejects and tries again later. */
  async restart(): Promise<Awaited<Child['ready']>> {
    if (this.#isStopping) throw new TidemarkError('INTERRUPTED', 'the cluster is stopping');
    this.#cancelRestart();
    let child: Child | undefined;
    try {
      // This throws if the log cannot be opened.
      child = this.#spawn();
      const ready = await child.ready;
      this.#watch(child);
      return ready;
    } catch (error) {
      await child?.ended;
      if (this.#isStopping || child?.isKilled) throw error;
      const restartInMs = this.#pauses.next(0);
      this.#onEvent({ kind: 'restart-failed', name: this.spec.name, error: error as Error, restartInMs });
      this.#restartIn(restartInMs);
      throw error;
    }
  }

  #spawn(): Child {
    this.#child = new Child(this.spec);
    return this.#child;
  }

  #watch(child: Child): void {
    const startedMs = performance.now();
    void child.ended.then((reason) => {
      if (this.#isStopping || child.isKilled) return;
      const restartInMs = this.#pauses.next(performance.now() - startedMs);
      this.#onEvent({ kind: 'died', name: this.spec.name, reason: reasonText(reason), restartInMs });
      this.#restartIn(restartInMs);
    });
  }

  #restartIn(pauseMs: number): void {
    this.#cancelRestart();
    this.#timer = setTimeout(async () => {
      // `restart` has reported a failure as an event.
      const ready = await this.restart().catch(() => null);
      if (ready !== null && !this.#isStopping) this.#onEvent({ kind: 'restarted', name: this.spec.name });
    }, pauseMs);
  }

  #cancelRestart(): void {
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#timer = null;
  }
}
