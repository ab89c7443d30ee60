/** The state of the model in votes.ts. A step copies only the nodes that it changes. */

/** A disk, and the process on it. The masks have a bit for each process, by its index. */
export interface Node {
  readonly id: number;
  readonly isUp: boolean;
  readonly counter: number;
  /** Twice the counter, plus the seed. It is 0 while the process has none. */
  readonly incarnation: number;
  /** The counter for which the process gave its own up. */
  readonly highest: number;
  readonly vector: readonly number[];
  readonly hasCluster: boolean;
  readonly isSuspect: boolean;
  readonly hasValue: boolean;
  readonly place: number;
  readonly isCopying: boolean;
  readonly isAdmitted: boolean;
  /** The processes whose source this one is, and those that have a cursor here. */
  readonly sourceOf: number;
  readonly cursors: number;
  /** The cursors that date from before this node's restart. */
  readonly oldCursors: number;
  /** The incarnation under which the writer counts its vote. */
  readonly vote: number;
  /** No process knows this: another has recovered in its place since. */
  readonly isSucceeded: boolean;
  /** Caches `keyOfNode`. */
  key?: string | undefined;
}

export interface State {
  /** The first machine of each id, then the second. */
  readonly nodes: readonly (Node | null)[];
  /** A bit for each id that has used its restart. */
  readonly restarted: number;
  /** The committed place. Its seats are the ids from this number on. */
  readonly place: number;
  /** The writer's place and vector, or null once it has finished. */
  readonly writer: { readonly place: number; readonly vector: readonly number[] } | null;
}

/** What a replacement adds to the counter. No search has half as many restarts. */
export const STEP = 10;
export const counterOf = (incarnation: number): number => incarnation >> 1;
export const has = (mask: number, index: number): boolean => (mask & (1 << index)) !== 0;
export const merged = (one: readonly number[], other: readonly number[]): number[] =>
  one.map((known, id) => Math.max(known, other[id]!));
export const vectorOf = ({ vector, id, incarnation }: Node): number[] =>
  vector.map((known, at) => (at === id ? incarnation : known));

export function subsets(all: readonly number[], size: number): number[][] {
  return size === 0
    ? [[]]
    : all.flatMap((one, at) => subsets(all.slice(at + 1), size - 1).map((rest) => [one, ...rest]));
}

export function keyOfNode(node: Node): string {
  if (node.key !== undefined) return node.key;
  const { id: _, vector, key: __, ...rest } = node;
  node.key = String.fromCharCode(...vector, ...Object.values(rest).map(Number));
  return node.key;
}

export function set(state: State, index: number, change: Partial<Node>): State {
  const nodes = state.nodes.slice();
  nodes[index] = { ...nodes[index]!, ...change, key: undefined };
  return { ...state, nodes };
}

/** Changes each node for which `change` returns something. */
export function setEach(state: State, change: (node: Node, index: number) => Partial<Node> | false): State {
  return state.nodes.reduce((next, node, index) => {
    const changed = node !== null && change(node, index);
    return changed === false ? next : set(next, index, changed);
  }, state);
}

/** The process must copy from those sources again. */
export function forgetSources(state: State, p: number, isVoid = (_: Node): boolean => true): State {
  return setEach(
    state,
    (one) => has(one.sourceOf, p) && isVoid(one) && { sourceOf: one.sourceOf & ~(1 << p) },
  );
}

export function countIds(nodes: readonly (Node | null)[], isCounted = (_: Node): boolean => true): number {
  return new Set(nodes.flatMap((node) => (node !== null && isCounted(node) ? node.id : []))).size;
}
