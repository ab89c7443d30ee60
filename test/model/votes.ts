/**
 * A model of who votes: incarnations, sponsors and crash vectors (ADR 16), and seats and learners (ADR 18). One writer stores
 * one value, which stands for any record, promise or register value. Any process may call any other, at any time or never.
 *
 * Invariants
 * - `lost`: once the value is acknowledged, every three seats that vote include one that has it.
 * - `twice`: once a successor votes, no quorum counts its predecessor.
 * - `closed`: three disks, mounted or not, are intact and have no successor.
 * - `duel`: a replaced machine does not take its id back after the address has moved.
 * - `stuck`: all seats can always come to vote again.
 */
import type { Model, Step } from './search.ts';
import type { VoteRule, VoteScene } from './vote-scene.ts';
import {
  counterOf,
  countIds,
  forgetSources,
  has,
  keyOfNode,
  merged,
  type Node,
  STEP,
  type State,
  set,
  setEach,
  subsets,
  vectorOf,
} from './vote-state.ts';

export class Votes implements Model<State> {
  readonly first: State;
  readonly #scene: VoteScene;
  readonly #off: readonly VoteRule[];
  readonly #ids: number;
  readonly #writeQuorum: number;
  readonly #readQuorum: number;
  /** The ids to which nothing happens. They are interchangeable. */
  readonly #bystanders: readonly number[];
  readonly #empty: Omit<Node, 'id'>;

  constructor(scene: VoteScene, off: readonly VoteRule[] = []) {
    const { seats, moves = 0, restarts = [], replaced = [], unmounted = [], write } = scene;
    this.#scene = scene;
    this.#off = off;
    this.#ids = seats + moves;
    this.#readQuorum = seats / 2;
    this.#writeQuorum = seats / 2 + 1;
    const ids = Array.from({ length: this.#ids }, (_, id) => id);
    this.#bystanders = ids
      .slice(moves, seats)
      .filter((id) => ![...restarts, ...replaced, ...unmounted].includes(id));
    this.#empty = {
      ...{ isUp: true, counter: 0, incarnation: 0, highest: 0, vector: ids.map(() => 0), hasCluster: false },
      ...{
        isSuspect: false,
        hasValue: false,
        place: 0,
        isCopying: false,
        isAdmitted: true,
        isSucceeded: false,
      },
      ...{ sourceOf: 0, cursors: 0, oldCursors: 0, vote: 0 },
    };
    const vector = ids.map(() => 3);
    const running = { ...this.#empty, counter: 1, incarnation: 3, vector, hasCluster: true };
    const nodes = ids.map((id) => ({
      ...running,
      id,
      hasValue: write === 'before' && id < this.#writeQuorum,
    }));
    const writer = write === 'during' ? { place: 0, vector } : null;
    this.first = { nodes: [...nodes, ...ids.map(() => null)], restarted: 0, place: 0, writer };
  }

  keyOf({ nodes, restarted, place, writer }: State): string {
    let key = String.fromCharCode(restarted, place, writer?.place ?? 99, ...(writer?.vector ?? []));
    const alike: string[] = [];
    for (const [index, node] of nodes.entries()) {
      if (this.#bystanders.includes(index)) alike.push(keyOfNode(node!));
      else key += node === null ? '-' : keyOfNode(node);
    }
    return key + alike.sort().join('');
  }

  *steps(state: State): Iterable<Step<State>> {
    yield* this.#faults(state);
    const { writer } = state;
    if (writer !== null && writer.place < state.place) {
      const to = { ...setEach(state, () => ({ vote: 0 })), writer: { ...writer, place: writer.place + 1 } };
      yield { name: 'FollowPlace', to };
    }
    for (const [p, node] of state.nodes.entries()) {
      if (node === null || !node.isUp) continue;
      const name = this.#name(p);
      if (writer !== null && node.vote === 0 && this.#votes(node, writer.place))
        yield { name: `Vote ${name}`, to: this.#vote(state, p) };
      if (this.#bystanders.includes(p)) continue;
      const peers = state.nodes.flatMap((peer, q) =>
        peer?.isUp && peer.id !== node.id && this.#reaches(state, p, q) ? q : [],
      );
      if (node.incarnation === 0) {
        for (const asked of [...subsets(peers, this.#readQuorum), peers])
          yield {
            name: `Settle ${name} by ${asked.map((q) => this.#name(q))}`,
            to: this.#settle(state, p, asked),
          };
        continue;
      }
      const behind = peers.filter((q) => state.nodes[q]!.vector[node.id]! < node.incarnation);
      yield { name: `Tell ${name} at all`, to: behind.reduce((next, q) => this.#tell(next, p, q), state) };
      for (const sources of this.#scene.isCoarse && node.isSuspect ? subsets(peers, this.#readQuorum) : []) {
        const to = sources.reduce(
          (next, q) => (next.nodes[q]!.vector[node.id]! > node.incarnation ? next : this.#copy(next, p, q)),
          state,
        );
        if (!to.nodes[p]!.isSuspect)
          yield { name: `Copy ${name} at ${sources.map((q) => this.#name(q))}`, to };
      }
      for (const q of peers) {
        const peer = state.nodes[q]!;
        const pair = `${name} at ${this.#name(q)}`;
        if (peer.vector[node.id]! > node.incarnation || this.#scene.restarts?.includes(node.id))
          yield { name: `Tell ${pair}`, to: this.#tell(state, p, q) };
        if (peer.vector[node.id]! > node.incarnation || (peer.hasCluster && !node.hasCluster))
          yield { name: `HearLate ${pair}`, to: this.#hearLate(state, p, q) };
        else if (this.#scene.isCoarse || !this.#votes(peer, peer.place)) continue;
        else if (node.id >= this.#scene.seats + node.place)
          yield { name: `Learn ${pair}`, to: this.#learn(state, p, q) };
        else if ((node.isSuspect || node.isCopying) && !has(peer.sourceOf, p))
          yield { name: `Copy ${pair}`, to: this.#copy(state, p, q) };
      }
    }
  }

  broken(state: State): string | null {
    const nodes = state.nodes.filter((node) => node !== null);
    const lacking = nodes.filter(
      (node) => !node.isSucceeded && !node.hasValue && this.#votes(node, state.place),
    );
    const isWritten = state.writer === null && this.#scene.write !== 'never';
    if (isWritten && countIds(lacking) >= this.#readQuorum) return 'lost';
    for (const old of nodes.filter(({ isSucceeded }) => isSucceeded))
      for (let place = 0; place <= state.place; place += 1) {
        const voters = nodes.filter((node) => this.#votes(node, place));
        if (voters.includes(old) && this.#hasQuorum([old], voters)) return 'twice';
      }
    const isLatest = ({ id, counter }: Node): boolean =>
      nodes.every(({ vector }) => counterOf(vector[id]!) <= counter);
    const intact = countIds(nodes, (node) => node.hasCluster && !node.isSuspect && isLatest(node));
    if (intact < this.#readQuorum) return 'closed';
    const isTakenBack = (id: number): boolean =>
      nodes.some(
        (peer) => peer.id !== id && peer.vector[id]! % 2 === 1 && counterOf(peer.vector[id]!) > STEP,
      );
    return this.#scene.movesAddress === true && this.#scene.replaced?.some(isTakenBack) ? 'duel' : null;
  }

  isGoal({ nodes, place }: State): boolean {
    const isCurrent = ({ id, incarnation }: Node): boolean =>
      nodes.every((peer) => !peer?.isUp || peer.id === id || peer.vector[id]! <= incarnation);
    return this.#seats(place).every((id) =>
      nodes.some((node) => node?.id === id && this.#votes(node, place) && node.hasCluster && isCurrent(node)),
    );
  }

  *#faults(state: State): Iterable<Step<State>> {
    const { restarts = [], replaced = [], unmounted = [], moves = 0, seats } = this.#scene;
    const second = (id: number): Node | null => state.nodes[this.#ids + id]!;
    const withEmpty = (from: State, id: number): State => set(from, this.#ids + id, { ...this.#empty, id });
    for (const id of restarts.filter((one) => !has(state.restarted, one) && state.nodes[one]!.isUp)) {
      const to = { ...this.#restart(state, id), restarted: state.restarted | (1 << id) };
      yield { name: `Restart ${id}`, to, isFault: true };
    }
    for (const id of replaced.filter((one) => second(one) === null).slice(0, 1))
      yield { name: `Replace ${id}`, to: withEmpty(state, id), isFault: true };
    for (const id of unmounted.filter((one) => second(one) === null).slice(0, 1)) {
      const to = withEmpty(set(this.#restart(state, id), id, { isUp: false }), id);
      yield { name: `FailMount ${id}`, to, isFault: true };
    }
    for (const id of unmounted.filter((one) => second(one)?.isUp)) {
      // Taking away a directory that has voted loses a disk. That may happen once, and with at most half of the disks away.
      const isLoss = state.nodes[id]!.isSucceeded;
      const ended = { ...this.#empty, isUp: false };
      const to = set(set(this.#restart(state, this.#ids + id), this.#ids + id, ended), id, { isUp: true });
      if (!isLoss || (id === unmounted[0] && unmounted.length <= this.#readQuorum))
        yield { name: `ReturnDisk ${id}`, to, isFault: isLoss };
    }
    const { place } = state;
    const staying = countIds(state.nodes, (node) => node.id !== place && this.#votes(node, place));
    if (place < moves && staying >= this.#writeQuorum) {
      const learned = countIds(state.nodes, ({ cursors }) => has(cursors, seats + place)) >= this.#readQuorum;
      const isCopying = this.#obeys('finalPass') || !learned;
      const to = { ...set(state, seats + place, { place: place + 1, isCopying }), place: place + 1 };
      yield { name: `Move ${place}`, to, isFault: true };
    }
  }

  /** A process manager starts the process again, and its peers then repeat what has stopped it. */
  #stop(state: State, p: number, highest: number): State {
    const next = set(this.#restart(state, p), p, { highest });
    const isReplaced = state.nodes[p + this.#ids]?.isUp === true;
    return isReplaced && this.#scene.duels !== true
      ? set(next, p, { ...this.#empty, isUp: false, vote: next.nodes[p]!.vote })
      : next;
  }

  #restart(state: State, p: number): State {
    const { id, cursors } = state.nodes[p]!;
    const next = setEach(
      forgetSources(state, p),
      (peer) => has(peer.cursors, p) && { cursors: peer.cursors & ~(1 << p) },
    );
    const isAdmitted = p !== id || this.#scene.movesAddress !== true || state.nodes[this.#ids + id] === null;
    const oldCursors = this.#obeys('cursorEndsAtRestart') ? 0 : cursors;
    return set(next, p, { incarnation: 0, highest: 0, isAdmitted, cursors: oldCursors, oldCursors });
  }

  /** A peer's first response arrives after the process has taken its incarnation. */
  #hearLate(state: State, p: number, q: number): State {
    const { id, counter, hasCluster } = state.nodes[p]!;
    const recalled = counterOf(state.nodes[q]!.vector[id]!);
    const isReplacement = hasCluster && recalled - counter > STEP / 2;
    return isReplacement && this.#obeys('stopsAtLateResponse')
      ? this.#stop(state, p, recalled)
      : this.#giveUp(state, p, recalled);
  }

  /** The disk has lost state. It learns of the newest place: ADR 18 names the limit if it does not. */
  #giveUp(state: State, p: number, highest: number): State {
    const next = forgetSources(state, p);
    if (state.nodes[p + this.#ids]?.isUp && this.#scene.duels !== true) return this.#stop(state, p, highest);
    return set(next, p, {
      hasCluster: true,
      isSuspect: true,
      counter: 0,
      incarnation: 0,
      highest,
      place: state.place,
    });
  }

  /** A process asks its peers what they remember, and takes an incarnation. A first machine's seed wins a tie, the worse case. */
  #settle(state: State, p: number, asked: readonly number[]): State {
    const { id, counter, isSuspect, hasCluster } = state.nodes[p]!;
    const take = (taken: number): State =>
      set(state, p, { place, highest: 0, counter: taken, incarnation: 2 * taken + Number(p === id) });
    const peers = asked.map((q) => state.nodes[q]!);
    const highest = Math.max(state.nodes[p]!.highest, ...peers.map(({ vector }) => counterOf(vector[id]!)));
    const place = Math.max(state.nodes[p]!.place, ...peers.map((peer) => peer.place));
    const remembers = (peer: Node): boolean =>
      !this.#obeys('intactResponders') ||
      !hasCluster ||
      (peer.hasCluster && !peer.isSuspect && !peer.isCopying);
    const remembering = peers.filter((peer) => this.#seats(place).includes(peer.id) && remembers(peer));
    if (countIds(remembering) < this.#readQuorum && countIds(peers) < this.#ids - 1) return state;
    if (counter > 0 || !isSuspect) {
      if (highest > counter || (!hasCluster && peers.some((peer) => peer.hasCluster)))
        return this.#giveUp(state, p, highest);
      // A node that knows of no cluster may have restarted.
      return take(counter + (hasCluster ? 1 : 2));
    }
    const mayHelp = (peer: Node): boolean =>
      this.#obeys('waitsForIntactPeers')
        ? peer.hasCluster && this.#votes(peer, peer.place)
        : peer.incarnation > 0 || !this.#obeys('waitsForIncarnations');
    // Two running machines take an id from each other only once.
    const isDuel = highest > 2 * STEP && state.nodes[p === id ? p + this.#ids : id]?.isUp;
    return countIds(peers, mayHelp) >= this.#readQuorum && !isDuel
      ? take(highest + (this.#obeys('replacementStep') ? STEP : 1))
      : state;
  }

  /** The peer stores the caller's incarnation, or names a later one, which stops the caller. */
  #tell(state: State, p: number, q: number): State {
    const [{ id, incarnation, hasCluster }, peer] = [state.nodes[p]!, state.nodes[q]!];
    if (peer.vector[id]! > incarnation) return this.#stop(state, p, counterOf(peer.vector[id]!));
    if (peer.vector[id] === incarnation || (!hasCluster && this.#obeys('ignoresNewNodes'))) return state;
    const next = forgetSources(state, q, (source) => source.id === id);
    return set(next, q, { vector: peer.vector.map((known, at) => (at === id ? incarnation : known)) });
  }

  #learn(state: State, p: number, q: number): State {
    const { cursors, hasValue } = state.nodes[q]!;
    const matters = !this.#obeys('finalPass') || this.#scene.restarts?.includes(q);
    return set(matters ? set(state, q, { cursors: cursors | (1 << p) }) : state, p, {
      hasValue: hasValue || state.nodes[p]!.hasValue,
    });
  }

  /** The peer becomes a sponsor, stores the place, and hands over its state. The third source completes a recovery. */
  #copy(state: State, p: number, q: number): State {
    const [node, peer] = [state.nodes[p]!, state.nodes[q]!];
    if (peer.place > node.place) return set(forgetSources(state, p), p, { place: peer.place });
    if (!this.#votes(peer, node.place) || node.vector[peer.id]! > peer.incarnation) return state;
    const vector = this.#obeys('inheritedVectors') ? merged(node.vector, vectorOf(peer)) : node.vector;
    let next = this.#obeys('sponsors') ? this.#tell(state, p, q) : state;
    next = forgetSources(next, p, ({ id }) => vector[id]! > node.vector[id]!);
    next = set(next, q, {
      sourceOf: peer.sourceOf | (1 << p),
      ...(this.#obeys('storesPlace') && { place: node.place }),
    });
    next = set(next, p, { vector, hasValue: node.hasValue || (peer.hasValue && !has(peer.oldCursors, p)) });
    if (countIds(next.nodes, ({ sourceOf }) => has(sourceOf, p)) < this.#readQuorum) return next;
    const left = node.isCopying ? node.id - this.#scene.seats : node.id;
    // A later replacement may have finished first.
    const isSucceeded = next.nodes.some(
      (rival, at) =>
        rival?.id === left &&
        rival.counter > STEP &&
        2 * rival.counter + Number(at === left) > node.incarnation &&
        !rival.isSuspect &&
        !node.isCopying,
    );
    next = setEach(forgetSources(next, p), ({ id }) => id === left && !isSucceeded && { isSucceeded: true });
    return set(next, p, { isSuspect: false, isCopying: false, isSucceeded });
  }

  #vote(state: State, p: number): State {
    const node = state.nodes[p]!;
    const { place, vector: before } = state.writer!;
    const vector = this.#obeys('crashVectors') ? merged(before, vectorOf(node)) : before;
    const voted = set(state, p, { hasValue: true, place, vote: node.incarnation });
    const next = setEach(voted, ({ id, vote }) => vote > 0 && vote < vector[id]! && { vote: 0 });
    if (countIds(next.nodes, ({ vote }) => vote > 0) < this.#writeQuorum)
      return { ...next, writer: { place, vector } };
    return { ...setEach(next, () => ({ vote: 0 })), writer: null };
  }

  /** Returns whether `counted` grows into a quorum in which no member's vector shows another to be outdated. */
  #hasQuorum(counted: readonly Node[], others: readonly Node[]): boolean {
    const accepts = (one: Node, other: Node): boolean =>
      one.id !== other.id && one.vector[other.id]! <= other.incarnation;
    const fitting = others.filter((other) =>
      counted.every((one) => accepts(one, other) && accepts(other, one)),
    );
    if (counted.length + fitting.length < this.#writeQuorum) return false;
    return (
      counted.length === this.#writeQuorum ||
      fitting.some((one, at) => this.#hasQuorum([...counted, one], fitting.slice(at + 1)))
    );
  }

  #votes(node: Node, place: number): boolean {
    const isIntact = node.isUp && node.incarnation > 0 && !node.isSuspect && !node.isCopying;
    const isSeated =
      node.id >= place && (node.id < this.#scene.seats || node.place > node.id - this.#scene.seats);
    return (
      isIntact &&
      isSeated &&
      node.place <= place &&
      (node.hasCluster || !this.#obeys('refusesWithoutCluster'))
    );
  }

  /** A new machine never reaches one that has been replaced. ADR 16 names that limit. */
  #reaches({ nodes }: State, p: number, q: number): boolean {
    const { seats } = this.#scene;
    const isReplaced = (index: number): boolean =>
      index < this.#ids && nodes[index + this.#ids]?.isUp === true;
    if (this.#scene.movesAddress !== true)
      return !(p >= seats && isReplaced(q)) && !(q >= seats && isReplaced(p));
    // A peer still hears a superseded process under the incarnation that it had, so that it learns of its successor.
    const isAnew = nodes[p]!.incarnation === 0 || nodes[p]!.counter > STEP;
    const hasRival = this.#obeys('oneAdmission') && isAnew && nodes[q]!.vector[p]! % 2 === 0;
    return !isReplaced(q) && nodes[p]!.isAdmitted && !(isReplaced(p) && hasRival);
  }

  #seats(place: number): number[] {
    return Array.from({ length: this.#scene.seats }, (_, at) => place + at);
  }

  #obeys(rule: VoteRule): boolean {
    return !this.#off.includes(rule);
  }

  #name(index: number): string {
    return index < this.#ids ? `${index}` : `${index - this.#ids}'`;
  }
}
