/**
 * Checks what the clients of two regions saw. An element that was acknowledged or read must be in every later
 * strong read of either region, and in the end in a volume or a tail. The only exceptions are:
 * - An operator's backtrack undid it.
 * - The promoted region lacked it. It must then be in the old primary region's tail.
 * - It was written after a promotion without an armed limit, and the old primary region has not rejoined.
 * - The volumes are not a pair, and it was committed in the other region.
 */
import type { GlobalState } from '../../../compute-node/global/link/state.ts';
import { CLOCK_RATE_ERROR } from '../../../src/base/limits.ts';
import type { VolumeId } from '../../../src/log/lsn.ts';
import type { ManifestValue } from '../../../src/register/values.ts';
import { headRun } from '../../../src/timeline/visibility.ts';
import type { World } from '../world/world.ts';
import type { Region, RegionWatcher } from './region.ts';

interface Write {
  /** Where it was committed, and that region's state then. */
  commit: { readonly region: Region; readonly state: GlobalState | null } | null;
  durableAtMs: number | null;
  releasedAtMs: number | null;
  isRefused: boolean;
  isKnown: boolean;
  isUndone: boolean;
}

interface Promotion {
  readonly number: number;
  readonly atMs: number;
  /** The limit on the lag, or null if none was armed. */
  readonly limitMs: number | null;
  readonly elements: ReadonlySet<number>;
  /** When the other region began to follow. */
  rejoinedAtMs: number;
}

/** A read that has begun. */
export interface Look {
  readonly region: Region;
  readonly atMs: number;
  /** The pair id, or null if the volumes were not a pair. */
  readonly pair: string | null;
  readonly required: readonly number[];
}

export class Ledger implements RegionWatcher {
  readonly promotions: Promotion[] = [];
  readonly #world: World;
  readonly #regions: readonly Region[];
  readonly #writes: Write[] = [];
  /** The elements that were acknowledged, or returned by a strong read. */
  readonly #known: number[] = [];
  /** The targets of operators' backtracks, by region and elements. */
  readonly #targets = new Set<string>();
  /** The total time for which machines were suspended. The lag does not count it. */
  suspendedMs = 0;

  constructor(world: World, regions: readonly Region[]) {
    this.#world = world;
    this.#regions = regions;
    for (const region of regions) region.watchers.push(this);
  }

  get pair(): string | null {
    const [one, other] = this.#regions.map(({ state }) => state?.pair);
    return one === other ? (one ?? null) : null;
  }

  /** True if one region is the primary region, and the other follows it. */
  get isAtRest(): boolean {
    const [one, other] = this.#regions.map(({ state }) => state);
    return one?.number === other?.number && [one?.phase, other?.phase].sort().join() === 'primary,secondary';
  }

  get knownCount(): number {
    return this.#known.length;
  }

  /** Returns a new element. */
  begin(): number {
    const times = { durableAtMs: null, releasedAtMs: null };
    return this.#writes.push({ ...times, commit: null, isRefused: false, isKnown: false, isUndone: false });
  }

  onCommit(element: number, volume: VolumeId): void {
    const region = this.#regions.find((one) => one.volume === volume);
    if (region !== undefined) this.#of(element).commit = { region, state: region.state };
  }

  onProgress(element: number, stage: 'durable' | 'released'): void {
    const write = this.#of(element);
    write[stage === 'durable' ? 'durableAtMs' : 'releasedAtMs'] = this.#world.nowMs;
    if (stage === 'durable') return;
    if ((write.commit?.state?.keyGap ?? 0) > 0)
      this.#world.violate('keys', `element ${element} was committed before the counters were advanced`);
    const next = this.promotions.find(({ number }) => number > this.#numberOf(element));
    if (this.pair !== null && next?.limitMs != null && !next.elements.has(element))
      this.#world.violate(
        'two-writers',
        `element ${element} was acknowledged after promotion ${next.number}`,
      );
  }

  onAcknowledged(elements: readonly number[]): void {
    for (const element of elements) {
      if (!this.#of(element).isKnown) this.#known.push(element);
      this.#of(element).isKnown = true;
    }
  }

  onRefused(element: number): void {
    this.#of(element).isRefused = true;
  }

  onBacktrackRequested(region: Region, elements: readonly number[]): void {
    this.#targets.add(`${region.name} ${elements}`);
  }

  /** By default, the read must return everything that is known by now. */
  look(region: Region, required: readonly number[] = [...this.#known]): Look {
    return { region, atMs: this.#world.nowMs, pair: this.pair, required };
  }

  onSeen(look: Look, elements: readonly number[], who: string): void {
    const seen = this.#checked(elements, who);
    const missing = look.required.find((element) => !seen.has(element) && !this.#mayLack(look, element));
    if (missing !== undefined)
      this.#world.violate(
        'stale-read',
        `${who}, begun at ${look.atMs.toFixed(1)} ms, lacks element ${missing}`,
      );
  }

  onState(region: Region, before: GlobalState | null): void {
    const { state } = region;
    const atMs = this.#world.nowMs;
    if (before?.phase === 'promoting' && state?.phase === 'primary') {
      const elements = new Set(region.elementsAt(region.end));
      const limitMs = before.isArmed ? before.maxLagMs : null;
      this.promotions.push({
        number: state.number,
        atMs,
        limitMs,
        elements,
        rejoinedAtMs: Number.POSITIVE_INFINITY,
      });
    }
    if (state?.phase !== 'secondary') return;
    for (const promotion of this.promotions)
      if (promotion.number <= state.number) promotion.rejoinedAtMs = Math.min(promotion.rejoinedAtMs, atMs);
  }

  onRun(region: Region, { volume, runs }: ManifestValue): void {
    const closed = runs.at(-2);
    if (closed?.lastLsn == null) return;
    const { id, firstLsn } = headRun(runs);
    const elements = region.elementsAt({ volume, run: id, lsn: (firstLsn - 1) as typeof firstLsn });
    if (!this.#targets.has(`${region.name} ${elements}`)) return;
    for (const element of region.elementsAt({
      volume,
      run: closed.id,
      lsn: closed.lastCommitLsn ?? closed.lastLsn,
    }))
      if (!elements.includes(element)) this.#of(element).isUndone = true;
  }

  /** Call it when the regions are at rest. */
  judge(): void {
    const kept = new Set<number>();
    for (const region of this.#regions)
      for (const point of [region.end, ...region.tails])
        for (const element of this.#checked(region.elementsAt(point), `${region.name} at LSN ${point?.lsn}`))
          kept.add(element);
    const lost = this.#known.find((element) => !kept.has(element) && !this.#of(element).isUndone);
    if (lost !== undefined) this.#world.violate('lost', `element ${lost} is in no volume and no tail`);
    for (const promotion of this.promotions) this.#checkLoss(promotion);
  }

  /** No commit may have been acknowledged while the other region lacked one that was older than the limit. */
  #checkLoss({ number, atMs, limitMs, elements }: Promotion): void {
    const numbers = this.#writes.map((_, index) => this.#numberOf(index + 1));
    const previous = Math.max(...numbers.filter((other) => other < number));
    const missing = this.#writes.filter(
      ({ commit, isUndone, releasedAtMs }, index) =>
        commit?.state?.isArmed === true &&
        commit.state.number === previous &&
        (releasedAtMs ?? atMs) < atMs &&
        !isUndone &&
        !elements.has(index + 1),
    );
    const spanMs =
      Math.max(...missing.map(({ releasedAtMs }) => releasedAtMs as number)) -
      Math.min(...missing.map(({ durableAtMs }) => durableAtMs as number));
    if (limitMs !== null && spanMs > limitMs * (1 + 2 * CLOCK_RATE_ERROR) + this.suspendedMs)
      this.#world.violate('max-lag', `promotion ${number} lacks ${Math.round(spanMs)} ms of commits`);
  }

  #mayLack({ region, atMs, pair }: Look, element: number): boolean {
    const { commit, isUndone } = this.#of(element);
    if (isUndone || (commit?.region !== region && (pair === null || pair !== this.pair))) return true;
    return this.promotions.some(({ number, elements, limitMs, rejoinedAtMs }) =>
      number > this.#numberOf(element)
        ? !elements.has(element)
        : limitMs === null && commit?.region !== region && atMs < rejoinedAtMs,
    );
  }

  #checked(elements: readonly number[], who: string): ReadonlySet<number> {
    const distinct = new Set(elements);
    if (distinct.size < elements.length) this.#world.violate('duplicate', `${who} has an element twice`);
    const invented = elements.find((element) => this.#writes[element - 1]?.isRefused !== false);
    if (invented !== undefined) this.#world.violate('refused', `${who} has element ${invented}`);
    return distinct;
  }

  #numberOf(element: number): number {
    return this.#of(element).commit?.state?.number ?? 1;
  }

  #of(element: number): Write {
    return this.#writes[element - 1] as Write;
  }
}
