/**
 * A model of one node's progress number, one peer that remembers it, and the writer that relays between them. The writer keeps one
 * offer and one confirmation, and may deliver each at any later time, repeatedly or never.
 *
 * Invariants
 * - `accused`: an intact disk is never made suspect.
 * - `unnoticed`: a process that starts on an image below the number that the peer has stored is suspect once the peer responds.
 * - `unstored`: the peer has every number that the node counts as confirmed, unless the node has yet to learn of the peer's loss.
 * - `stuck`: the peer can always come to store the node's number.
 */
import type { Model, Step } from './search.ts';

export const PROGRESS_RULES = [
  'durableBeforeOffered',
  'offeredAfterResponse',
  'numberOfCurrentIncarnation',
  'confirmationOfCurrentIncarnation',
  'ignoresHigherConfirmation',
  'comparedWithStart',
] as const;
export type ProgressRule = (typeof PROGRESS_RULES)[number];

/** Records raise a number no higher than this. */
const MAX_NUMBER = 2;
const MAX_STARTS = 2;

interface Numbered {
  readonly incarnation: number;
  readonly number: number;
}

interface Node extends Numbered {
  readonly durable: number;
  /** The number on the disk at the start. */
  readonly atStart: number;
  /** True once the peer has told what it remembers. */
  readonly hasResponse: boolean;
  readonly confirmed: number;
  /** The peer's incarnation that has answered this process's last report. */
  readonly reportedTo: number | null;
}

interface Peer {
  readonly incarnation: number;
  readonly remembers: Numbered;
}

interface State {
  readonly node: Node;
  /** The process of a replaced machine, which still takes records. */
  readonly replaced: Numbered | null;
  readonly peer: Peer;
  readonly offer: Numbered | null;
  /** The peer's incarnation, and the number that it remembered. */
  readonly confirmation: Numbered | null;
  /** False from a loss until the peer knows the new incarnation, and remembers no number above the disk's. */
  readonly isIntact: boolean;
  readonly violation: 'accused' | 'unnoticed' | null;
}

const ZERO: Numbered = { incarnation: 0, number: 0 };

function started(incarnation: number, number: number): Node {
  const link = { hasResponse: false, confirmed: 0, reportedTo: null };
  return { incarnation, number, durable: number, atStart: number, ...link };
}

function withNode(state: State, change: Partial<Node>): State {
  return { ...state, node: { ...state.node, ...change } };
}

function withMemory(state: State, { incarnation, number }: Numbered): State {
  const known = state.peer.remembers;
  const remembers = {
    incarnation: Math.max(known.incarnation, incarnation),
    number: Math.max(known.number, number),
  };
  return { ...state, peer: { ...state.peer, remembers } };
}

export class Progress implements Model<State> {
  readonly first: State = {
    node: { ...started(0, 0), hasResponse: true, reportedTo: 0 },
    replaced: null,
    peer: { incarnation: 0, remembers: ZERO },
    offer: null,
    confirmation: null,
    isIntact: true,
    violation: null,
  };
  readonly #off: readonly ProgressRule[];

  constructor(off: readonly ProgressRule[] = []) {
    this.#off = off;
  }

  keyOf({ node, replaced, peer, offer, confirmation, isIntact, violation }: State): string {
    const pairs = [node, replaced, peer.remembers, offer, confirmation].map(
      (one) => one && `${one.incarnation}${one.number}`,
    );
    const link = `${node.hasResponse ? '' : node.atStart}/${node.confirmed}${node.reportedTo}`;
    return `${pairs}${node.durable}${link}${peer.incarnation}${isIntact}${violation}`;
  }

  broken({ node, peer, violation }: State): string | null {
    const confirmed = node.reportedTo === peer.incarnation ? Math.min(node.confirmed, node.number) : 0;
    return violation ?? (confirmed > peer.remembers.number ? 'unstored' : null);
  }

  isGoal({ node, peer }: State): boolean {
    return node.hasResponse && peer.remembers.number >= node.number;
  }

  *steps(state: State): Iterable<Step<State>> {
    const { node } = state;
    if (node.number < MAX_NUMBER) yield { name: 'Raise', to: withNode(state, { number: node.number + 1 }) };
    if (node.durable < node.number) yield { name: 'Sync', to: withNode(state, { durable: node.number }) };
    else yield* this.#calls(state);
    for (const step of [...this.#relays(state), ...this.#failures(state)]) yield { ...step, isFault: true };
  }

  #lacks(rule: ProgressRule): boolean {
    return this.#off.includes(rule);
  }

  *#calls(state: State): Iterable<Step<State>> {
    const { node, peer } = state;
    const heard = withMemory(state, { ...node, number: node.hasResponse ? node.number : 0 });
    yield { name: 'Call without a reply', to: heard, isFault: true };
    if (!node.hasResponse) {
      yield { name: 'Late response', to: this.#responded(heard) };
      return;
    }
    const confirmed = Math.max(node.confirmed, node.number);
    const isIntact = state.isIntact || peer.remembers.number <= node.durable;
    yield {
      name: 'Report',
      to: withNode({ ...heard, isIntact }, { confirmed, reportedTo: peer.incarnation }),
    };
  }

  /** The relay only saves calls, so no recovery may depend on these steps. */
  *#relays(state: State): Iterable<Step<State>> {
    const { node, replaced, peer, offer, confirmation } = state;
    const isDurable = node.durable === node.number || this.#lacks('durableBeforeOffered');
    if (isDurable && (node.hasResponse || this.#lacks('offeredAfterResponse')))
      yield {
        name: 'Offer',
        to: { ...state, offer: { incarnation: node.incarnation, number: node.number } },
      };
    if (replaced !== null) yield { name: 'Offer of the replaced process', to: { ...state, offer: replaced } };
    if (offer !== null) {
      if (offer.incarnation === peer.remembers.incarnation || this.#lacks('numberOfCurrentIncarnation'))
        yield { name: 'Store', to: withMemory(state, { ...ZERO, number: offer.number }) };
    }
    const remembered = { incarnation: peer.incarnation, number: peer.remembers.number };
    yield { name: 'Confirm', to: { ...state, confirmation: remembered } };
    if (confirmation === null) return;
    const isOutdated = confirmation.incarnation < (node.reportedTo ?? 0);
    if (isOutdated && !this.#lacks('confirmationOfCurrentIncarnation')) return;
    if (confirmation.number > node.number && !this.#lacks('ignoresHigherConfirmation')) return;
    const confirmed = Math.max(node.confirmed, confirmation.number);
    yield { name: 'Take the confirmation', to: withNode(state, { confirmed }) };
  }

  *#failures(state: State): Iterable<Step<State>> {
    const { node, replaced, peer } = state;
    if (peer.incarnation === 0) {
      // It inherits the incarnations from its sponsors, but no numbers.
      const remembers = { ...peer.remembers, number: 0 };
      yield { name: 'The peer loses its disk', to: { ...state, peer: { incarnation: 1, remembers } } };
    }
    if (node.incarnation === MAX_STARTS) return;
    yield* this.#starts('Restart', state, node.durable);
    const lost = { ...state, isIntact: false };
    for (let image = 0; image < node.durable; image += 1)
      yield* this.#starts(`Roll back to ${image}`, lost, image);
    if (replaced === null && node.hasResponse)
      yield* this.#starts('Replace', { ...lost, replaced: { ...node, number: MAX_NUMBER } }, 0);
  }

  *#starts(name: string, state: State, number: number): Iterable<Step<State>> {
    const to = { ...state, node: started(state.node.incarnation + 1, number) };
    yield { name: `${name} without the peer`, to };
    yield { name, to: this.#responded(to) };
  }

  #responded(state: State): State {
    const { node, peer, isIntact } = state;
    const recalled = peer.remembers.number;
    if (recalled <= (this.#lacks('comparedWithStart') ? node.number : node.atStart)) {
      const violation = !isIntact && recalled > node.atStart ? 'unnoticed' : null;
      return withNode({ ...state, violation }, { hasResponse: true });
    }
    const number = Math.max(node.number, recalled) + 1;
    const violation = isIntact ? 'accused' : null;
    return withNode({ ...state, violation }, { hasResponse: true, number, durable: number });
  }
}
