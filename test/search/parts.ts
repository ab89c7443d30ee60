/** The randomized tests that `npm run search` runs. */

export interface Part {
  readonly name: string;
  /** The shell command of one round. It may use the seeds from `seed` up to `seed + SEEDS_PER_ROUND`. */
  readonly command: (seed: number) => string;
}

export const SEEDS_PER_ROUND = 100;

export const PARTS: readonly Part[] = [
  { name: 'simulator', command: (seed) => `npm run sim -- --seeds 50 --from ${seed}` },
  { name: 'regions', command: (seed) => `npm run sim -- regions --seeds 5 --from ${seed}` },
  { name: 'deployments', command: (seed) => `npm run sim -- deployments --seeds 5 --from ${seed}` },
  { name: 'migrations', command: (seed) => `npm run migrations -- --seeds 100 --from ${seed}` },
  { name: 'fuzzer', command: (seed) => `npm run fuzz -- --inputs 20000 --seed ${seed}` },
  { name: 'blackbox', command: (seed) => `npm run blackbox -- --seconds 45 --seed ${seed}` },
  {
    name: 'blackbox-regions',
    command: (seed) => `npm run blackbox -- --regions --seconds 10 --seed ${seed}`,
  },
  {
    name: 'properties',
    command: (seed) =>
      `TIDEMARK_PROPERTY_SEED=${seed} SEED=${seed} npx vitest run --project properties --project models`,
  },
];
