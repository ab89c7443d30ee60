/** TIDEMARK_PROPERTY_SCALE scales every property test: `npm test` runs a share of the cases, and 10 runs ten times as many. */
export function scaledRuns(fullCount: number): number {
  return Math.ceil(fullCount * Number(process.env.TIDEMARK_PROPERTY_SCALE ?? 1));
}
