/**
 * The seed of sampled tests. It is fixed, so that their result depends on the code and not on luck.
 * `npm run search` tries new seeds.
 */
const FIXED_SEED = 779_968;

/** SEED overrides it. */
export function sampleSeed(): number {
  return process.env.SEED ? Number(process.env.SEED) : FIXED_SEED;
}
