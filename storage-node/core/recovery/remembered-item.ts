/**
 * What all peers have reported about one segment or register. They mostly report the same, so each distinct state is
 * kept once, with the set of nodes that have it. The item's name is not repeated in it.
 */
import { FieldReader } from '../../../src/base/field-reader.ts';
import { packStrict, unpackStrict } from '../../../src/base/strict-msgpack.ts';
import { type Epoch, NO_EPOCH, sameEpoch } from '../../../src/log/epoch.ts';
import type { Lsn, NodeId } from '../../../src/log/lsn.ts';
import { readEpoch } from '../../../src/register/fields.ts';
import type { ItemSubject, MemoryItem } from '../registers/memory-items.ts';

const MAX_NODES_CHARS = 65_535;

/** A linked list, because an array would be larger than its usual single element. */
export interface RememberedItem {
  readonly nodes: readonly NodeId[];
  /** A segment's watermark, or a register's accepted version. */
  readonly position: number;
  readonly promised: Epoch;
  /** A segment's installed epoch, or a register's accepted ballot. */
  readonly held: Epoch | null;
  readonly next: RememberedItem | null;
}

/** Lets all items with the same nodes share one array. */
export class NodeSets {
  readonly #byText = new Map<string, readonly NodeId[]>();

  of(nodes: NodeId[]): readonly NodeId[] {
    return this.parse(nodes.sort().join());
  }

  parse(text: string): readonly NodeId[] {
    return this.#byText.getOrInsertComputed(text, () => text.split(',') as NodeId[]);
  }
}

export function statesOf(remembered: RememberedItem | null): RememberedItem[] {
  const states: RememberedItem[] = [];
  for (let state = remembered; state !== null; state = state.next) states.push(state);
  return states;
}

export function nodesOf(remembered: RememberedItem | null): NodeId[] {
  return statesOf(remembered).flatMap(({ nodes }) => nodes);
}

export function itemOfNode(
  remembered: RememberedItem | null,
  node: NodeId,
  subject: ItemSubject,
): MemoryItem | undefined {
  if (remembered === null) return undefined;
  const { nodes, position, promised, held, next } = remembered;
  if (!nodes.includes(node)) return itemOfNode(next, node, subject);
  if (subject.kind === 'register')
    return { kind: 'register', key: subject.key, promised, acceptedBallot: held, acceptedVersion: position };
  const { volume, pg } = subject;
  return { kind: 'segment', volume, pg, watermark: position as Lsn, promised, installed: held };
}

/** Returns the memory in which `node` has the state of `item`. */
export function withItem(
  remembered: RememberedItem | null,
  node: NodeId,
  item: MemoryItem,
  sets: NodeSets,
): RememberedItem {
  const position = item.kind === 'segment' ? item.watermark : item.acceptedVersion;
  const held = item.kind === 'segment' ? item.installed : item.acceptedBallot;
  const sharing = [node];
  let next: RememberedItem | null = null;
  for (const state of statesOf(remembered)) {
    const others = state.nodes.filter((other) => other !== node);
    const isSame =
      state.position === position &&
      sameEpoch(state.promised, item.promised) &&
      sameEpoch(state.held ?? NO_EPOCH, held ?? NO_EPOCH);
    if (isSame) sharing.push(...others);
    else if (others.length > 0)
      next = stateOf(sets.of(others), state.position, state.promised, state.held, next);
  }
  return stateOf(sets.of(sharing), position, item.promised, held, next);
}

/** The held epoch is stored as `true` if it is the promised one. */
export function encodeRemembered(remembered: RememberedItem): Uint8Array {
  const states = statesOf(remembered).map(({ nodes, position, promised, held }) => {
    const heldField = held === null ? null : sameEpoch(held, promised) || [held.number, held.writerId];
    return [nodes.join(), position, promised.number, promised.writerId, heldField];
  });
  return packStrict([states.length, ...states.reverse().flat()]);
}

/** Throws CORRUPT if the value is malformed. */
export function decodeRemembered(bytes: Uint8Array, sets: NodeSets): RememberedItem {
  const fields = new FieldReader('peer memory', unpackStrict(bytes));
  let next: RememberedItem | null = null;
  for (let left = fields.int('states', 1); left > 0; left -= 1) {
    const nodes = sets.parse(fields.string('nodes', MAX_NODES_CHARS));
    const position = fields.int('position', 0);
    const promised = readEpoch(fields);
    const held = fields.nullable('epoch', (element, what) =>
      element === true ? promised : readEpoch(new FieldReader(what, element)),
    );
    next = stateOf(nodes, position, promised, held, next);
  }
  fields.end();
  return next as RememberedItem;
}

function stateOf(
  nodes: readonly NodeId[],
  position: number,
  promised: Epoch,
  held: Epoch | null,
  next: RememberedItem | null,
): RememberedItem {
  return {
    nodes,
    position,
    promised,
    held: held !== null && sameEpoch(held, promised) ? promised : held,
    next,
  };
}
