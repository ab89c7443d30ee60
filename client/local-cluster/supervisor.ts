/**
 * Keeps one child process running. It reports each exit and restarts the child, with a backoff that grows
 * while the child keeps failing.
 */
import { RestartPauses, startWhenFree } from '../../src/adapters/restarts.ts';
import { Child, type ChildSpec, type ExitReason, reasonText } from './child.ts';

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

  get pid(): number | undefined {
    return this.#child?.pid;
  }

  /** Sets the spec for later restarts. */
  respawnWith(spec: ChildSpec): void {
    this.spec = spec;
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
    if (this.#timer === null || this.#isStopping) return;
    clearTimeout(this.#timer);
    void this.#restart();
  }

  /** Stops the child as `Child.stop` does, and cancels any restart. */
  async stop(graceMs: number, doAllEnd = false): Promise<void> {
    this.#isStopping = true;
    if (this.#timer !== null) clearTimeout(this.#timer);
    await this.#child?.stop(graceMs, doAllEnd);
  }

  kill(): void {
    this.#isStopping = true;
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#child?.kill();
  }

  #spawn(): Child {
    this.#child = new Child(this.spec);
    return this.#child;
  }

  #watch(child: Child): void {
    const startedMs = performance.now();
    void child.ended.then((reason) => this.#onDied(reason, performance.now() - startedMs));
  }

  #onDied(reason: ExitReason, ranMs: number): void {
    if (this.#isStopping) return;
    const restartInMs = this.#pauses.next(ranMs);
    this.#onEvent({ kind: 'died', name: this.spec.name, reason: reasonText(reason), restartInMs });
    this.#restartIn(restartInMs);
  }

  #restartIn(pauseMs: number): void {
    this.#timer = setTimeout(() => void this.#restart(), pauseMs);
  }

  async #restart(): Promise<void> {
    this.#timer = null;
    const child = this.#spawn();
    try {
      await child.ready;
    } catch (error) {
      await child.ended;
      if (this.#isStopping) return;
      const restartInMs = this.#pauses.next(0);
      this.#onEvent({ kind: 'restart-failed', name: this.spec.name, error: error as Error, restartInMs });
      this.#restartIn(restartInMs);
      return;
    }
    if (!this.#isStopping) this.#onEvent({ kind: 'restarted', name: this.spec.name });
    this.#watch(child);
  }
}
