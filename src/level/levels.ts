/**
 * What the processes of a cluster understand of each other, as one number. Whoever changes anything that is
 * stored or sent so that a process of the release before could not read it gives the change a level here, and
 * writes the new form only where `ProcessLevel.inForce` has reached that level. What was written below it is
 * read for ever.
 */
export const LEVELS = {
  /** Everything that the first release writes and sends. */
  first: 1,
  /** Manifests with sealed runs (src/timeline/sealed-runs.ts). */
  sealedRuns: 2,
  /** Storage nodes keep the log in a store of its own (storage-node/driver/divided-store.ts). */
  dividedStores: 3,
  /** New volumes are filled with pages (compute-node/volumes/filling). */
  filling: 4,
  /** Storage nodes store a page of zeros without its bytes (storage-node/core/seam/values.ts). */
  zeroPages: 5,
} as const satisfies Readonly<Record<string, number>>;

export const FIRST_LEVEL: number = LEVELS.first;
/** That this build knows. */
export const HIGHEST_LEVEL: number = Math.max(...Object.values(LEVELS));
