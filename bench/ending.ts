/** Cleanup steps, which run in reverse order. All of them run, even if one fails. */
export class Ending {
  readonly #steps: (() => Promise<void> | void)[] = [];

  add(step: () => Promise<void> | void): void {
    this.#steps.push(step);
  }

  /** Runs all steps, and then throws the first failure. */
  async run(): Promise<void> {
    let failure: unknown = null;
    for (let step = this.#steps.pop(); step !== undefined; step = this.#steps.pop()) {
      try {
        await step();
      } catch (error) {
        failure ??= error;
      }
    }
    if (failure !== null) throw failure;
  }
}
