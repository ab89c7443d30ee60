/** A harness that exercises safety rules, one seed at a time. */

export interface Arena {
  /** Returns the violations that the seed found. The caller catches the product's failed assertions. */
  runSeed(seed: number): Promise<readonly string[]>;
}
