/**
 * Checks what the clients of all regions saw. An element that was acknowledged or read must be in every later
 * strong read of any region, and in the end in a volume or a tail. The only exceptions are:
 * - An operator's backtrack undid it.
 * - A promoted region lacked it. It must then be in a tail.
 * - It was written after a promotion without an armed limit, of which the reader's region had not heard.
 * - It was committed in another region, and one of the two is detached, or any was detached by force.
 */
import { idOf } from '../../../compute-node/features/global/link/roster.ts';
import type { GlobalState } from '../../../compute-node/features/global/link/state.ts';
import { CLOCK_RATE_ERROR } from '../../../src/base/limits.ts';
import type { VolumeId } from '../../../src/log/lsn.ts';
import type { ManifestValue } from '../../../src/register/values.ts';
import { headRun } from '../../../src/timeline/visibility.ts';
import type { World } from '../world/world.ts';
import type { Region, RegionWatcher } from './region.ts';
import { isStoppedBy, leavesBehind, mayLack, nameOf, Tenures, type TrueTenure } from './tenures.ts';

interface Write {
  /** Where it was committed, and that region's state then. */
  commit: {
    readonly region: Region;
    readonly state: GlobalState | null;
    readonly tenure: TrueTenure;
    readonly isShared: boolean;
  } | null;
  durableAtMs: number | null;
  releasedAtMs: number | null;
  isRefused: boolean;
  isKnown: boolean;
  isUndone: boolean;
}

/** A read that has begun. */
export interface Look {
  readonly region: Region;
  readonly atMs: number;
  readonly wasJoined: boolean;
  /** The number of tenures that the region had left behind. */
  readonly pastTenures: number;
  readonly required: readonly number[];
}

export class Ledger implements RegionWatcher {
  readonly tenures = new Tenures();
  /** True once a copy may have been detached by force, which allows two writers. */
  wasForced = false;
  wasDetachRequested = false;
  /** The elements of each region's first copy. */
  readonly #copied = new Map<Region, readonly number[]>();
  /** The regions that have been detached, at least in one roster. */
  readonly #left = new Set<Region>();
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

  /** The regions that share the volume. */
  get joined(): readonly Region[] {
    const attached = this.#regions.filter((region) => region.state !== null && !this.#left.has(region));
    return attached.filter((one) =>
      attached.some((other) => other !== one && other.state?.pair === one.state?.pair),
    );
  }

  get hasAllCopies(): boolean {
    return this.#copied.size === this.#regions.length - 1;
  }

  /** True if the joined regions agree on the primary region, and follow it. */
  get isAtRest(): boolean {
    const states = this.joined.map(({ state }) => state as GlobalState);
    return (
      new Set(states.map(nameOf)).size <= 1 &&
      states.every(({ phase }) => ['primary', 'secondary'].includes(phase))
    );
  }

  hasHadCopy(region: Region): boolean {
    return this.#copied.has(region);
  }

  /** Returns true if a promotion has dropped the element from its history. */
  wasLeftBehind(element: number): boolean {
    const { commit } = this.#of(element);
    return (
      commit !== null && this.tenures.promoted.some((tenure) => leavesBehind(tenure, commit.tenure, element))
    );
  }

  isUndone(element: number): boolean {
    return this.#of(element).isUndone;
  }

  /** Returns true if a promotion went back before the region's first copy, or the log that it needs was detached. */
  mayLackHistory(region: Region): boolean {
    const copied = this.#copied.get(region) ?? [];
    const isTooNew = copied.some((element) => this.wasLeftBehind(element));
    return this.#regions.length > 2 && (isTooNew || this.#left.has(this.#regions[0] as Region));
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
    if (region === undefined) return;
    const { state } = region;
    const isShared = !this.#left.has(region) && (region === this.#regions[0] || this.joined.includes(region));
    this.#of(element).commit = { region, state, tenure: this.tenures.currentIn(region), isShared };
  }

  onProgress(element: number, stage: 'durable' | 'released'): void {
    const write = this.#of(element);
    write[stage === 'durable' ? 'durableAtMs' : 'releasedAtMs'] = this.#world.nowMs;
    if (stage === 'durable') return;
    if ((write.commit?.state?.keyGap ?? 0) > 0)
      this.#world.violate('keys', `element ${element} was committed before the counters were advanced`);
    const { commit } = write;
    if (commit === null || !commit.isShared || this.wasForced) return;
    const copies = this.joined.map(({ state }) => state?.copy);
    for (const next of this.tenures.promoted) {
      const { elements, state } = next.promotion;
      if (isStoppedBy(commit.tenure, next) && copies.includes(state.copy) && !elements.has(element))
        this.#world.violate(
          'two-writers',
          `element ${element} was acknowledged after promotion ${next.name}`,
        );
    }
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
    const pastTenures = this.tenures.heldBy(region).length - 1;
    return {
      region,
      atMs: this.#world.nowMs,
      wasJoined: this.joined.includes(region),
      pastTenures,
      required,
    };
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
    this.tenures.onState(region, before, this.#world.nowMs);
    if (before === null && state?.phase === 'secondary')
      this.#copied.set(region, region.elementsAt(region.end));
    if (state === null && before?.phase !== 'adding') this.#left.add(region);
    for (const other of this.#regions)
      if (state?.roster.some((copy) => copy.isDetached && idOf(copy) === other.state?.copy))
        this.#left.add(other);
    if (this.#left.size > 0 && !this.wasDetachRequested)
      this.#world.violate('detach', 'a region has left without a command');
    if (before?.phase === 'promoting' && state?.phase === 'primary' && state.number <= before.number)
      this.#world.violate('promotion', `${region.name} was promoted without a higher number`);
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
    for (const tenure of this.tenures.promoted) this.#checkLoss(tenure);
  }

  /** No commit may have been acknowledged while the promoted region lacked one that was older than the limit. */
  #checkLoss({ name, parent, promotion }: Tenures['promoted'][number]): void {
    const { state, atMs, limitMs, elements } = promotion;
    const missing = this.#writes.filter(
      ({ commit, isUndone, releasedAtMs }, index) =>
        commit?.state?.armed.includes(state.copy) === true &&
        commit.tenure === parent &&
        (releasedAtMs ?? atMs) < atMs &&
        !isUndone &&
        !elements.has(index + 1),
    );
    const spanMs =
      Math.max(...missing.map(({ releasedAtMs }) => releasedAtMs as number)) -
      Math.min(...missing.map(({ durableAtMs }) => durableAtMs as number));
    if (limitMs !== null && spanMs > limitMs * (1 + 2 * CLOCK_RATE_ERROR) + this.suspendedMs)
      this.#world.violate('max-lag', `promotion ${name} lacks ${Math.round(spanMs)} ms of commits`);
  }

  #mayLack({ region, wasJoined, pastTenures }: Look, element: number): boolean {
    const { commit, isUndone } = this.#of(element);
    if (commit === null || isUndone) return true;
    const isShared = wasJoined && this.joined.includes(region) && commit.isShared && !this.wasForced;
    if (commit.region !== region && !isShared) return true;
    const held = this.tenures.heldBy(region);
    // A detached copy may have undone its own commit for one tenure, and not got it back from the next.
    return held
      .slice(isShared ? pastTenures : Math.min(pastTenures, held.indexOf(commit.tenure)))
      .some((tenure) => mayLack(tenure, commit.tenure, element));
  }

  #checked(elements: readonly number[], who: string): ReadonlySet<number> {
    const distinct = new Set(elements);
    if (distinct.size < elements.length) this.#world.violate('duplicate', `${who} has an element twice`);
    const invented = elements.find((element) => this.#writes[element - 1]?.isRefused !== false);
    if (invented !== undefined) this.#world.violate('refused', `${who} has element ${invented}`);
    return distinct;
  }

  #of(element: number): Write {
    return this.#writes[element - 1] as Write;
  }
}
