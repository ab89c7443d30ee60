/** TIDEMARK_PROPERTY_SCALE scales every property test: `npm test` runs a share of the cases, and 10 runs ten times as many. */
export function scaledRuns(fullCount: number): number {
  return Math.ceil(fullCount * Number(process.env.TIDEMARK_PROPERTY_SCALE ?? 1));
}

/** Use this where a test also asserts that its cases reached every situation, which fewer cases would not. */
export function fullRuns(fullCount: number): number {
  return Math.max(fullCount, scaledRuns(fullCount));
}
