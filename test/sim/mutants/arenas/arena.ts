/** A harness that exercises safety rules, one seed at a time. */

export interface Arena {
  /** Returns the violations that the seed found. The caller catches the product's failed assertions. */
  runSeed(seed: number): Promise<readonly string[]>;
}

/** An arena for a case that does not depend on the seed, and so runs only once. The case fails by throwing. */
export function fixedCase(run: () => unknown): Arena {
  let hasRun = false;
  return {
    async runSeed() {
      if (!hasRun) await run();
      hasRun = true;
      return [];
    },
  };
}
