/**
 * The true tree of tenures, from the states that the regions commit. It uses none of the product's successions, and
 * says which commits a tenure may lack.
 */
import { maxLagOf } from '../../../compute-node/features/global/link/roster.ts';
import type { GlobalState } from '../../../compute-node/features/global/link/state.ts';
import type { Region } from './region.ts';

export interface TrueTenure {
  readonly name: string;
  /** The tenure that its region followed before. */
  readonly parent: TrueTenure | null;
  /** Null for the first tenure, and after a switchover. */
  readonly promotion: {
    readonly state: GlobalState;
    readonly atMs: number;
    /** The limit on the lag, or null if none was armed. */
    readonly limitMs: number | null;
    readonly elements: ReadonlySet<number>;
  } | null;
}

export const nameOf = ({ number, primary }: GlobalState): string => `${number} of ${primary}`;

const FIRST: TrueTenure = { name: 'the first', parent: null, promotion: null };

export class Tenures {
  readonly #byName = new Map<string, TrueTenure>();
  readonly #held = new Map<Region, TrueTenure[]>();

  get promoted(): (TrueTenure & { promotion: object })[] {
    return [...this.#byName.values()].flatMap((tenure) =>
      tenure.promotion === null ? [] : [tenure as never],
    );
  }

  /** Returns every tenure that the region has accepted, from the first on. */
  heldBy(region: Region): readonly TrueTenure[] {
    return this.#held.get(region) ?? [FIRST];
  }

  currentIn(region: Region): TrueTenure {
    return this.heldBy(region).at(-1) as TrueTenure;
  }

  onState(region: Region, before: GlobalState | null, atMs: number): void {
    const { state } = region;
    if (state === null) return;
    const [name, parent] = [nameOf(state), this.currentIn(region)];
    if (state.phase === 'primary' && before?.phase === 'secondary')
      this.#byName.set(name, { name, parent, promotion: null });
    if (state.phase === 'primary' && before?.phase === 'promoting') {
      const limitMs = before.armed.includes(state.copy) ? maxLagOf(state.roster, state.copy) : null;
      const elements = new Set(region.elementsAt(region.end));
      this.#byName.set(name, { name, parent, promotion: { state, atMs, limitMs, elements } });
    }
    const tenure = this.#byName.get(name) ?? FIRST;
    if (tenure !== parent) this.#held.set(region, [...this.heldBy(region), tenure]);
  }
}

/** Returns the tenures that lead to `tenure` but not to `other`, from the oldest on. */
export function branchOf(tenure: TrueTenure, other: TrueTenure | null): TrueTenure[] {
  const shared = pathTo(other);
  return pathTo(tenure).filter((one) => !shared.includes(one));
}

/** Returns true if the tenure `reading` may serve a strong read without an element that `writing` committed. */
export function mayLack(reading: TrueTenure, writing: TrueTenure, element: number): boolean {
  return (
    leavesBehind(reading, writing, element) || branchOf(writing, reading)[0]?.promotion?.limitMs === null
  );
}

/** Returns true if a promotion on the way to `tenure` lacked an element that `writing` committed. */
export function leavesBehind(tenure: TrueTenure, writing: TrueTenure, element: number): boolean {
  return branchOf(tenure, writing).some(({ promotion }) => promotion?.elements.has(element) === false);
}

/** Returns true if the armed limit of `promoted` must have stopped `tenure`. Switchovers pass that duty on. */
export function isStoppedBy(tenure: TrueTenure, { parent, promotion }: TrueTenure): boolean {
  if (promotion?.limitMs == null || !pathTo(tenure).includes(parent as TrueTenure)) return false;
  return branchOf(tenure, parent).every((one) => one.promotion === null);
}

function pathTo(tenure: TrueTenure | null): TrueTenure[] {
  return tenure === null ? [] : [...pathTo(tenure.parent), tenure];
}
