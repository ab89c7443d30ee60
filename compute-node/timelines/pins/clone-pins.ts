/**
 * Pins the branch point of a new clone. The first clones of a volume get a pin each. Later clones of one state join
 * a *clone group*, which has one pin for hundreds of them, so they leave the parent's register unchanged.
 *
 * Invariants
 * 1. A clone's record, manifest and retention value, which names its group, are written before it joins. The
 *    cleanup (release.ts) therefore finds every membership, and may remove a member that has no record.
 * 2. A clone joins only a group whose pin is committed, and that pin is removed only once the group is closed.
 * 3. A member's branch point is the point of its group's pin.
 */
import { isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import type { Clock, Random } from '../../../src/env/env.ts';
import type { VolumeId } from '../../../src/log/lsn.ts';
import type { ReadPoint } from '../../../src/log/run.ts';
import type { ManifestValue, RetentionValue } from '../../../src/register/values.ts';
import { BatchedChanges } from '../../cluster/io/clones/batched-changes.ts';
import type { NamedVolume, VolumeDirectory } from '../../cluster/io/directory.ts';
import { creationTimedOut } from '../../cluster/io/volume-records.ts';
import { readRetention } from '../../cluster/io/volume-registers.ts';
import {
  changeRetention,
  clonePin,
  groupOf,
  groupPin,
  isClonePin,
  isGroupPin,
  type Pin,
  samePoint,
  withPin,
} from './pins.ts';
import { pinsOfSameState } from './same-state.ts';

export interface GroupLimits {
  /** A group is created only in a parent with this many pins of clones. */
  readonly minPins: number;
  /** This many of them must show the same state, because a group of one clone saves nothing. */
  readonly minSamePins: number;
  /** A group of this size is full. Concurrent clones may still join it. */
  readonly clonesPerGroup: number;
}

/** A clone rewrites up to 4 KB of members. It only reads the parent's pins, which are 20 KB for 100,000 clones. */
const GROUP_LIMITS: GroupLimits = { minPins: 16, minSamePins: 1, clonesPerGroup: 250 };
/** Besides the newest group, this many random ones are checked for the vacancies that drops have left. */
const RANDOM_PROBES = 2;
const MAX_CACHED_GROUPS = 1_000;
/** The wait for the searches of other clones, each of which may time out while there is no quorum. */
const QUEUE_TIMEOUT_MS = 10_000;
const ID_CHARS = 16;

interface Context {
  readonly directory: VolumeDirectory;
  readonly clock: Clock;
  readonly random: Random;
}

export interface NewClone {
  readonly child: NamedVolume;
  readonly from: {
    readonly named: NamedVolume;
    readonly manifest: ManifestValue;
    readonly retention: RetentionValue;
    readonly point: ReadPoint;
  };
  /** If false, the clone may branch at a lower LSN that shows the same data. */
  readonly isExact: boolean;
  /** Writes the clone's own registers. It is called at most once. */
  readonly enter: (point: ReadPoint, group?: VolumeId) => Promise<void>;
}

interface FoundGroup {
  readonly pin: Pin;
  /** True if the searching clone has created the group, and is its first member. */
  readonly isNew: boolean;
}

/** The earlier point that a clone was to share is no longer retained. The requested point may still be. */
export class SharedPointGone extends TidemarkError {
  constructor(name: string) {
    super('UNAVAILABLE', `the pin that '${name}' was to share was removed`, {
      nextStep: 'Retry the request.',
    });
  }
}

export class ClonePins {
  readonly #context: Context;
  readonly #limits: GroupLimits;
  /** The vacancies of the groups that this process is filling. They only guide the choice of a group. */
  readonly #vacancies = new Map<VolumeId, number>();
  /** The running search in each parent. Concurrent clones wait for it, so that they create only one group. */
  readonly #searches = new Map<VolumeId, Promise<FoundGroup>>();
  readonly #batches = new BatchedChanges<RetentionValue>();

  constructor(context: Context, limits = GROUP_LIMITS) {
    this.#context = context;
    this.#limits = limits;
  }

  /** Enters the clone, and returns its branch point once that is pinned. Rejects like `pinPoint`. */
  async pin(clone: NewClone): Promise<ReadPoint> {
    const { child, from } = clone;
    const same = sharablePins(clone, from.retention.pins);
    if (!this.#isShared(from.retention, same)) {
      const pin = { name: clonePin(child.volume), point: from.point };
      await this.#addPin(from, pin, clone.enter(from.point));
      return from.point;
    }
    const vacant = this.#takeVacancy(same.filter(isGroupPin)) ?? (await this.#findOrCreate(clone));
    return vacant === null ? from.point : this.#join(clone, vacant);
  }

  #isShared({ pins }: RetentionValue, same: readonly Pin[]): boolean {
    const { minPins, minSamePins } = this.#limits;
    return same.some(isGroupPin) || (same.length >= minSamePins && pins.filter(isClonePin).length >= minPins);
  }

  /** Returns the pin of a group with a vacancy, or null if the clone is now the first member of a new group. */
  async #findOrCreate(clone: NewClone): Promise<Pin | null> {
    const { clock } = this.#context;
    const { named } = clone.from;
    const deadlineMs = clock.now().monotonicMs + QUEUE_TIMEOUT_MS;
    while (this.#searches.has(named.volume)) {
      if (clock.now().monotonicMs >= deadlineMs) throw queueTimeout(named);
      // The clone that is searching reports a failure.
      const found = await this.#searches.get(named.volume)?.catch(() => undefined);
      const vacant = this.#takeVacancy(sharablePins(clone, found === undefined ? [] : [found.pin]));
      if (vacant !== null) return vacant;
    }
    const search = this.#search(clone).finally(() => this.#searches.delete(named.volume));
    this.#searches.set(named.volume, search);
    const { pin, isNew } = await search;
    return isNew ? null : pin;
  }

  async #search(clone: NewClone): Promise<FoundGroup> {
    const { directory, random } = this.#context;
    const { pins } = await readRetention(directory.registers, clone.from.named);
    const groups = sharablePins(clone, pins).filter(isGroupPin);
    for (let probes = 0; probes <= RANDOM_PROBES && groups.length > 0; probes += 1) {
      const at = probes === 0 ? -1 : Math.floor(random.next() * groups.length);
      const [pin] = groups.splice(at, 1) as [Pin];
      this.#noteMembers(groupOf(pin), await directory.cloneGroups.read(groupOf(pin)));
      if (this.#takeVacancy([pin]) !== null) return { pin, isNew: false };
    }
    return { pin: await this.#create(clone), isNew: true };
  }

  async #create({ child, from, enter }: NewClone): Promise<Pin> {
    const { directory, random } = this.#context;
    const group = random.id(ID_CHARS) as VolumeId;
    await enter(from.point, group);
    const members = await directory.cloneGroups.create(group, child.volume);
    if (members.length === 0) throw creationTimedOut(child.name);
    const pin = { name: groupPin(group), point: from.point };
    await this.#addPin(from, pin);
    this.#noteMembers(group, members);
    return pin;
  }

  async #addPin({ named, manifest }: NewClone['from'], pin: Pin, after?: Promise<void>): Promise<void> {
    const commit = changeRetention.bind(null, this.#context.directory.registers, named);
    await this.#batches.apply(
      named.volume,
      commit,
      (value) => withPin(named, manifest.runs, value, pin),
      after,
    );
  }

  async #join({ child, from, enter }: NewClone, shared: Pin): Promise<ReadPoint> {
    const { cloneGroups } = this.#context.directory;
    const group = groupOf(shared);
    const point = samePoint(shared.point, from.point) ? from.point : shared.point;
    const members = await cloneGroups.join(group, child.volume, enter(point, group));
    if (members.length >= this.#limits.clonesPerGroup) this.#vacancies.delete(group);
    if (members.includes(child.volume) && (await this.#hasPin(from.named, shared))) return point;
    // The group's last member has left meanwhile.
    this.#vacancies.delete(group);
    try {
      await this.#addPin(from, { name: clonePin(child.volume), point });
    } catch (error) {
      throw point !== from.point && isTidemarkError(error, 'GONE') ? new SharedPointGone(child.name) : error;
    }
    return point;
  }

  /** A closed group's register is deleted in the end, and a disk that is rolled back could bring old members back. */
  async #hasPin(parent: NamedVolume, pin: Pin): Promise<boolean> {
    const { pins } = await readRetention(this.#context.directory.registers, parent);
    return pins.some(({ name }) => name === pin.name);
  }

  #takeVacancy(groups: readonly Pin[]): Pin | null {
    const pin = groups.findLast((each) => this.#vacancies.has(groupOf(each)));
    if (pin === undefined) return null;
    const group = groupOf(pin);
    const left = (this.#vacancies.get(group) ?? 0) - 1;
    if (left > 0) this.#vacancies.set(group, left);
    else this.#vacancies.delete(group);
    return pin;
  }

  #noteMembers(group: VolumeId, { length }: readonly VolumeId[]): void {
    const { clonesPerGroup } = this.#limits;
    if (this.#vacancies.size >= MAX_CACHED_GROUPS) this.#vacancies.clear();
    if (length > 0 && length < clonesPerGroup) this.#vacancies.set(group, clonesPerGroup - length);
  }
}

function sharablePins({ from, isExact }: NewClone, pins: readonly Pin[]): readonly Pin[] {
  const ofClones = pins.filter(isClonePin);
  if (isExact) return ofClones.filter(({ point }) => samePoint(point, from.point));
  return pinsOfSameState(from.manifest.runs, ofClones, from.point);
}

function queueTimeout({ name }: NamedVolume): TidemarkError {
  return new TidemarkError('OVERLOADED', `timed out waiting for other clones of '${name}'`, {
    nextStep: 'Retry. If the error persists, check that the storage nodes respond.',
  });
}
