/**
 * What can be restored from a set of pieces, and by which of them.
 *
 * Invariants
 * 1. A state is restorable only where pieces lead to it from a base without a hole. So a listing that lacks
 *    something makes less restorable, never something wrong.
 * 2. A log can be entered at any of its states. Changed pages fit the very state that they were taken against.
 */
import type { Piece, State } from './piece.ts';

/** States from one to another, all of them included. */
export interface Span {
  readonly from: State;
  readonly to: State;
}

/** The newest state whose LSN, or stamp, is no higher. */
export interface Bound {
  readonly by: keyof State;
  readonly value: number;
}

/** The states that a piece gives to who comes by way of `before`. */
interface Link extends Span {
  /** null: the way begins at a state that is at hand. */
  readonly piece: Piece | null;
  readonly before: Link | null;
}

export class Catalogue {
  /** By the LSN that they begin at, the longer first. */
  readonly pieces: readonly Piece[];
  /** The oldest first. */
  readonly bases: readonly Piece[];
  /** What is restorable, the oldest first. Between two of them is a gap. */
  readonly spans: readonly Span[];
  readonly #links: readonly Link[];

  constructor(pieces: Iterable<Piece>) {
    this.pieces = [...pieces].sort(
      (a, b) => a.from.lsn - b.from.lsn || b.to.lsn - a.to.lsn || (a.name < b.name ? -1 : 1),
    );
    this.bases = this.pieces.filter(({ kind }) => kind === 'base');
    this.#links = linksFrom(this.bases.map(beginning), this.pieces);
    this.spans = spansOf(this.#links);
  }

  /** null: nothing can be restored. */
  get newest(): State | null {
    return this.spans.at(-1)?.to ?? null;
  }

  covers(bound: Bound): boolean {
    return this.spans.some((span) => isWithin(span, bound)) || this.#snapshotAt(bound) !== undefined;
  }

  /** The pieces to apply in their order, from the newest base that leads there. null: there is no way. */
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

  /** The same for who has come as far as `state`. */
  routeOn(state: State, bound: Bound): readonly Piece[] | null {
    return this.#routeFrom({ from: state, to: state, piece: null, before: null }, bound);
  }

  /** Those that all states from `base` on stand on. Some of those states may stand on an older base. */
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
    // A bound before a backtrack means the state that it left.
    let link = isWithin(last, bound) ? last : last.before;
    for (; link?.piece != null; link = link.before) route.push(link.piece);
    return route.reverse();
  }

  #snapshotAt({ by, value }: Bound): Piece | undefined {
    return this.pieces.find(({ kind, to }) => by === 'lsn' && kind === 'snapshot' && to.lsn === value);
  }
}

/** Between restorable states: both ends can be restored, nothing in between. */
export function gapsOf(spans: readonly Span[]): readonly Span[] {
  return spans.slice(1).map(({ from }, before) => ({ from: (spans[before] as Span).to, to: from }));
}

export function isWithin({ from, to }: Span, { by, value }: Bound): boolean {
  return from[by] <= value && value <= to[by];
}

function beginning(base: Piece): Link {
  return { from: base.to, to: base.to, piece: base, before: null };
}

/** `starts` ascending. One pass: whatever leads into a piece begins no later, or is a start. */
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

/** As early as possible. `open`: links that do not end before the piece begins. */
function enter(piece: Piece, open: readonly Link[]): Link | null {
  const { kind, from, to } = piece;
  let before: Link | null = null;
  for (const link of open) if (before === null || link.from.lsn < before.from.lsn) before = link;
  if (before === null) return null;
  if (before.from.lsn <= from.lsn) return { from: kind === 'log' ? from : to, to, piece, before };
  return kind === 'log' && before.from.lsn < to.lsn ? { from: before.from, to, piece, before } : null;
}

/** Until a backtrack the volume showed the state before it. */
function reachOf(link: Link): Span {
  return link.piece?.kind === 'rewind' ? link.piece : link;
}

function spansOf(links: readonly Link[]): readonly Span[] {
  const spans: Span[] = [];
  for (const { from, to } of links.map(reachOf).sort((a, b) => a.from.lsn - b.from.lsn)) {
    const last = spans.at(-1);
    if (last === undefined || from.lsn > last.to.lsn) spans.push({ from, to });
    else if (to.lsn > last.to.lsn) spans[spans.length - 1] = { from: last.from, to };
  }
  return spans;
}
