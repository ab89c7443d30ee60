/**
 * Computes which states can be restored from a set of backup pieces, and which pieces each restore needs.
 *
 * Invariants
 * 1. A state is restorable only if an unbroken chain of pieces leads to it from a base copy. An incomplete
 *    listing therefore makes fewer states restorable, but never yields a wrong one.
 * 2. Replay can enter a log piece at any of its states. A piece of changed pages applies only to the exact
 *    state that it was taken against.
 */
import type { Piece, State } from './piece.ts';

/** An inclusive range of states. */
export interface StateRange {
  readonly from: State;
  readonly to: State;
}

/** Selects the newest state whose LSN or timestamp is at most `value`. */
export interface Bound {
  readonly by: keyof State;
  readonly value: number;
}

/** The states that a piece makes restorable when it is applied after `before`. */
interface Link extends StateRange {
  /** The piece, or null if the chain starts at a state that the caller already has. */
  readonly piece: Piece | null;
  readonly before: Link | null;
}

export class Catalogue {
  /** All pieces, sorted by starting LSN and then longest first. */
  readonly pieces: readonly Piece[];
  /** The base copies, oldest first. */
  readonly bases: readonly Piece[];
  /** The restorable ranges, oldest first. A gap separates each from the next. */
  readonly ranges: readonly StateRange[];
  readonly #links: readonly Link[];

  constructor(pieces: Iterable<Piece>) {
    this.pieces = [...pieces].sort(
      (a, b) => a.from.lsn - b.from.lsn || b.to.lsn - a.to.lsn || (a.name < b.name ? -1 : 1),
    );
    this.bases = this.pieces.filter(({ kind }) => kind === 'base');
    this.#links = linksFrom(this.bases.map(beginning), this.pieces);
    this.ranges = rangesOf(this.#links);
  }

  /** The newest restorable state, or null if nothing can be restored. */
  get newest(): State | null {
    return this.ranges.at(-1)?.to ?? null;
  }

  covers(bound: Bound): boolean {
    return this.ranges.some((range) => isWithin(range, bound)) || this.#snapshotAt(bound) !== undefined;
  }

  /** Returns the pieces to apply in order, from the newest usable base, or null if no chain leads there. */
  route(bound: Bound): readonly Piece[] | null {
    const snapshot = this.#snapshotAt(bound);
    if (snapshot !== undefined) return [snapshot];
    if (!this.covers(bound)) return null;
    for (const base of this.bases.toReversed()) {
      const route = base.to[bound.by] > bound.value ? null : this.#routeFrom(beginning(base), bound);
      if (route !== null) return route;
    }
    return null;
  }

  /** Like `route`, but starts from the already restored `state`. */
  routeOn(state: State, bound: Bound): readonly Piece[] | null {
    return this.#routeFrom({ from: state, to: state, piece: null, before: null }, bound);
  }

  /** Returns the pieces needed to restore every state from `base` on. Some may depend on an older base. */
  neededFrom(base: Piece): ReadonlySet<Piece> {
    const bases = this.bases.filter(({ to }) => to.lsn >= base.to.lsn);
    const own = new Set(linksFrom(bases.map(beginning), this.pieces).map(({ piece }) => piece));
    const needed = new Set([...bases, ...this.pieces.filter(({ to }) => to.lsn > base.to.lsn)]);
    const walked = new Set<Link>();
    for (const last of this.#links) {
      if (last.to.lsn <= base.to.lsn || own.has(last.piece)) continue;
      for (let link: Link | null = last; link?.piece != null && !walked.has(link); link = link.before) {
        walked.add(link);
        needed.add(link.piece);
      }
    }
    return needed;
  }

  #routeFrom(start: Link, bound: Bound): readonly Piece[] | null {
    const last = linksFrom([start], this.pieces).find((link) => isWithin(reachOf(link), bound));
    if (last === undefined) return null;
    const route: Piece[] = [];
    // A bound just before a backtrack selects the state from before the backtrack.
    let link = isWithin(last, bound) ? last : last.before;
    for (; link?.piece != null; link = link.before) route.push(link.piece);
    return route.reverse();
  }

  #snapshotAt({ by, value }: Bound): Piece | undefined {
    return this.pieces.find(({ kind, to }) => by === 'lsn' && kind === 'snapshot' && to.lsn === value);
  }
}

/** Returns the gaps between ranges. Both ends of a gap are restorable, but nothing in between is. */
export function gapsOf(ranges: readonly StateRange[]): readonly StateRange[] {
  return ranges.slice(1).map(({ from }, before) => ({ from: (ranges[before] as StateRange).to, to: from }));
}

export function isWithin({ from, to }: StateRange, { by, value }: Bound): boolean {
  return from[by] <= value && value <= to[by];
}

function beginning(base: Piece): Link {
  return { from: base.to, to: base.to, piece: base, before: null };
}

/**
 * Chains the pieces onto `starts`, which must be ascending. One pass suffices, because a piece's predecessor
 * is a start or begins no later than the piece.
 */
function linksFrom(starts: readonly Link[], pieces: readonly Piece[]): readonly Link[] {
  const links = [...starts];
  let open: Link[] = [];
  let nextStart = 0;
  for (const piece of pieces) {
    if (piece.kind === 'base' || piece.kind === 'snapshot') continue;
    for (; (starts[nextStart]?.to.lsn ?? Number.POSITIVE_INFINITY) < piece.to.lsn; nextStart += 1)
      open.push(starts[nextStart] as Link);
    open = open.filter(({ to }) => to.lsn >= piece.from.lsn);
    const link = enter(piece, open);
    if (link === null) continue;
    links.push(link);
    open.push(link);
  }
  return links;
}

/** Enters `piece` at the earliest possible state. `open` holds the links that do not end before it begins. */
function enter(piece: Piece, open: readonly Link[]): Link | null {
  const { kind, from, to } = piece;
  let before: Link | null = null;
  for (const link of open) if (before === null || link.from.lsn < before.from.lsn) before = link;
  if (before === null) return null;
  if (before.from.lsn <= from.lsn) return { from: kind === 'log' ? from : to, to, piece, before };
  return kind === 'log' && before.from.lsn < to.lsn ? { from: before.from, to, piece, before } : null;
}

/** Returns the range that a link covers. Until a backtrack happened, the volume showed the earlier state. */
function reachOf(link: Link): StateRange {
  return link.piece?.kind === 'rewind' ? link.piece : link;
}

function rangesOf(links: readonly Link[]): readonly StateRange[] {
  const ranges: StateRange[] = [];
  for (const { from, to } of links.map(reachOf).sort((a, b) => a.from.lsn - b.from.lsn)) {
    const last = ranges.at(-1);
    if (last === undefined || from.lsn > last.to.lsn) ranges.push({ from, to });
    else if (to.lsn > last.to.lsn) ranges[ranges.length - 1] = { from: last.from, to };
  }
  return ranges;
}
