/** Returns the candidates in the order for the given turn, so that successive turns begin with successive ones. */
export function inTurn<T>(candidates: readonly T[], turn: number): readonly T[] {
  const first = turn % Math.max(1, candidates.length);
  return [...candidates.slice(first), ...candidates.slice(0, first)];
}
