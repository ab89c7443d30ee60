/**
 * A model of who hears whom (ADR 19): a cluster of three storage nodes, a copy of two of them on other addresses, and one node
 * that really moves. Each machine has one address, which is its index. No rule here counts a quorum, so three nodes suffice.
 *
 * Invariants
 * - `changed`: no node of the original admits a process of the copy.
 * - `served`: no process of the copy, its compute node included, takes the word of a node of the original.
 * - `stuck`: the running nodes of the original can always come to admit each other, also after the move.
 */
import type { Model, Step } from './search.ts';

/** Rules 1, 3 (in three parts), 2 and 5 of the ADR. */
export const COPY_RULES = [
  'callBack',
  'followsOnlyDeclaredMoves',
  'followsDeclaredMoves',
  'followsVouchers',
  'waitsForAdmission',
  'computeNeedsVoucher',
] as const;
export type CopyRule = (typeof COPY_RULES)[number];

/** The addresses in each machine's configuration, by id. The cluster register has those of the first three. */
const MACHINES = [
  { name: '0', id: 0, isCopy: false, listed: [0, 1, 2] },
  { name: '1', id: 1, isCopy: false, listed: [0, 1, 2] },
  { name: '2', id: 2, isCopy: false, listed: [0, 1, 2] },
  { name: 'moved 0', id: 0, isCopy: false, listed: [3, 1, null] },
  { name: 'copy 0', id: 0, isCopy: true, listed: [4, 5, null] },
  { name: 'copy 1', id: 1, isCopy: true, listed: [4, 5, null] },
] as const;
const MOVED = 3;
const IDS = [0, 1, 2];

interface Process {
  /** The address that it uses for each id. */
  readonly uses: readonly number[];
  /** The machine whose process it has admitted under each id. */
  readonly admitted: readonly (number | null)[];
}

interface State {
  /** Null for a machine that is down. */
  readonly processes: readonly (Process | null)[];
  readonly hasMoved: boolean;
}

const replaced = <T>(all: readonly T[], at: number, one: T): T[] =>
  all.map((old, i) => (i === at ? one : old));

export class Copies implements Model<State> {
  readonly first: State = { processes: MACHINES.map(() => null), hasMoved: false };
  readonly #off: readonly CopyRule[];

  constructor(off: readonly CopyRule[] = []) {
    this.#off = off;
  }

  keyOf({ processes, hasMoved }: State): string {
    return `${hasMoved} ${processes.map((process) => process && `${process.uses} ${process.admitted}`).join(';')}`;
  }

  *steps(state: State): Iterable<Step<State>> {
    const { processes, hasMoved } = state;
    const set = (at: number, process: Process | null): State => ({
      hasMoved,
      processes: replaced(processes, at, process),
    });
    if (!hasMoved && processes[0] === null)
      yield { name: 'Move 0', to: { processes, hasMoved: true }, isFault: true };
    for (const [p, { name, id, listed }] of MACHINES.entries()) {
      const process = processes[p];
      if (!process) {
        const started = {
          uses: listed.map((address, peer) => address ?? peer),
          admitted: IDS.map(() => null),
        };
        if (p !== (hasMoved ? 0 : MOVED)) yield { name: `Start ${name}`, to: set(p, started) };
        continue;
      }
      const forget = (peer: Process | null): Process | null =>
        peer && { ...peer, admitted: peer.admitted.map((one) => (one === p ? null : one)) };
      yield {
        name: `Stop ${name}`,
        to: { hasMoved, processes: set(p, null).processes.map(forget) },
        isFault: true,
      };
      for (const peer of IDS.filter((other) => other !== id)) {
        const m = process.uses[peer]!;
        const receiver = processes[m];
        if (!receiver) {
          for (const address of [listed[peer] ?? peer, peer].filter((other) => processes[other]))
            yield {
              name: `TryAddress ${name} for ${peer}`,
              to: set(p, { ...process, uses: replaced(process.uses, peer, address) }),
            };
        } else if (this.#admits(state, m, p)) {
          const to = set(m, {
            uses: replaced(receiver.uses, id, p),
            admitted: replaced(receiver.admitted, id, p),
          });
          yield { name: `Admit ${name} at ${MACHINES[m]!.name}`, to };
        }
      }
    }
  }

  broken({ processes }: State): string | null {
    const isCopy = (machine: number | null): boolean => machine !== null && MACHINES[machine]!.isCopy;
    const originals = processes.flatMap((process, at) => (process && !isCopy(at) ? { ...process, at } : []));
    if (originals.some(({ admitted }) => admitted.some(isCopy))) return 'changed';
    const isHeard = (process: Process | null, at: number): boolean =>
      isCopy(at) && originals.some((original) => process?.uses.includes(original.at));
    if (!this.#obeys('waitsForAdmission') && processes.some(isHeard)) return 'served';
    // The copy's compute node lists the copy's addresses, and finds the original's in the register.
    const isUsed = ({ uses }: Process): boolean =>
      !this.#obeys('computeNeedsVoucher') || uses.some((address) => isCopy(address) && processes[address]);
    return processes.some((process, at) => process && isCopy(at)) && originals.some(isUsed) ? 'served' : null;
  }

  isGoal({ processes, hasMoved }: State): boolean {
    const cluster = [hasMoved ? MOVED : 0, 1, 2];
    return cluster.every((m) => cluster.every((p, id) => p === m || processes[m]?.admitted[id] === p));
  }

  /** Decides whether `m` admits the caller `p`. */
  #admits({ processes }: State, m: number, p: number): boolean {
    const { id, listed } = MACHINES[p]!;
    const { uses } = processes[m]!;
    if (uses[id] === p || !this.#obeys('callBack')) return true;
    if (processes[uses[id]!]) return false;
    const isDeclared = listed[MACHINES[m]!.id] === m && this.#obeys('followsDeclaredMoves');
    const isVouched =
      uses.some((peer) => processes[peer]?.admitted[id] === p) && this.#obeys('followsVouchers');
    return isDeclared || isVouched || p === id || !this.#obeys('followsOnlyDeclaredMoves');
  }

  #obeys(rule: CopyRule): boolean {
    return !this.#off.includes(rule);
  }
}
