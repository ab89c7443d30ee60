/** Handles the stop signals of a supervisor. The first requests a clean shutdown, and the second exits immediately. */
import { EXIT_INTERRUPTED, EXIT_OK } from '../terminal/exit.ts';

const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;

export class StopSignal {
  readonly requested: Promise<void>;
  exitCode: number | null = null;
  readonly #onSignal: (signal: NodeJS.Signals) => void;
  #hasScript = false;

  constructor(endNow: () => void) {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.requested = promise;
    this.#onSignal = (signal) => {
      // The script's own handler ends the script on Ctrl-C, which then stops the cluster.
      if (this.#hasScript && signal === 'SIGINT') return;
      if (this.exitCode !== null) {
        endNow();
        process.exit(EXIT_INTERRUPTED);
      }
      this.exitCode = signal === 'SIGINT' || this.#hasScript ? EXIT_INTERRUPTED : EXIT_OK;
      resolve();
    };
    for (const signal of SIGNALS) process.on(signal, this.#onSignal);
  }

  leavesScriptToInterrupt(): void {
    this.#hasScript = true;
  }

  dispose(): void {
    for (const signal of SIGNALS) process.removeListener(signal, this.#onSignal);
  }
}
