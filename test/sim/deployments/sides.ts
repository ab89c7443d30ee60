/**
 * The true state of a simulated deployment. It comes from the values that the registers have chosen and from
 * the oracle, never from what a compute node reports.
 *
 * It checks these rules whenever a register changes:
 * 1. A side becomes live only after the other was frozen for good, and then has exactly the other's rows.
 * 2. The name moves only to the side that may accept writes.
 * 3. No volume that the deployment needs is dropped.
 * 4. A backtrack rewinds only the side that may accept writes.
 */
import { PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import { type Lsn, toPageNumber, type VolumeId } from '../../../src/log/lsn.ts';
import { decodeName, decodeSettings } from '../../../src/register/codec.ts';
import { decodeManifest } from '../../../src/register/manifest-codec.ts';
import { NAME_PREFIX } from '../../../src/register/forgetting.ts';
import { type DeploymentMember, deploymentOf, type LiveMember } from '../../../src/register/deployment.ts';
import type { ManifestValue } from '../../../src/register/values.ts';
import { headRun } from '../../../src/timeline/visibility.ts';
import type { MicroOperation } from '../../checkers/history.ts';
import type { SimCluster } from '../cluster/cluster.ts';
import { perform } from '../cluster/objects.ts';
import { elementsIn, READ_ALL, VOLUME } from '../regions/region.ts';

export const SETTINGS_PREFIX = 'retention/settings-';
const NEVER_WRITTEN = new Uint8Array(PAGE_SIZE_BYTES);

export interface SidesWatcher {
  /** Called when a step of the deployment has committed. */
  onStep?(step: string): void;
  onPromoted?(volume: VolumeId): void;
  /** Called when a backtrack has committed, with the elements that it leaves. */
  onBacktracked?(kept: ReadonlySet<number>): void;
}

export class Sides {
  readonly cluster: SimCluster;
  readonly watchers: SidesWatcher[] = [];
  /** The only volume that may accept writes to the name. Null between a decision and its promotion. */
  writable: VolumeId | null = null;
  /** The volumes that have been live or have followed. No client may write to them under another name. */
  readonly closed = new Set<VolumeId>();
  readonly #names = new Map<string, VolumeId | null>();
  readonly #members = new Map<VolumeId | null, DeploymentMember | null>();
  readonly #versions = new Map<string, number>();
  readonly #runs = new Map<VolumeId, number>();
  /** The volume that is live, or was until its switch was decided. */
  #live: VolumeId | null = null;

  constructor(cluster: SimCluster) {
    this.cluster = cluster;
    cluster.chosen.onChosen = (key, version, value) => this.#onChosen(key, version, value);
  }

  /** The state of the deployment, or null if there is none. */
  get member(): LiveMember | null {
    const member = this.#members.get(this.#live);
    return member?.role === 'live' ? member : null;
  }

  volumeNamed(name: string): VolumeId | null {
    return this.#names.get(name) ?? null;
  }

  /** Returns the elements of the volume's lists at an LSN, by default the newest durable one. */
  elementsOf(volume: VolumeId, lsn: Lsn = this.#endOf(volume)): number[] {
    return elementsAt(this.cluster, volume, lsn);
  }

  /** Returns the elements that only one of the volumes has. */
  differenceOf(one: VolumeId, other: VolumeId): number[] {
    const [first, second] = [this.elementsOf(one), this.elementsOf(other)];
    return [...without(first, second), ...without(second, first)];
  }

  #endOf(volume: VolumeId): Lsn {
    const { oracle } = this.cluster;
    return Math.max(oracle.vdlOf(volume), headRun(oracle.runsOf(volume)).firstLsn - 1) as Lsn;
  }

  #onChosen(key: string, version: number, value: Uint8Array): void {
    if (version <= (this.#versions.get(key) ?? -1)) return;
    this.#versions.set(key, version);
    if (key.startsWith(NAME_PREFIX)) this.#onName(key.slice(NAME_PREFIX.length), decodeName(value).volume);
    else if (key.startsWith('manifest/')) this.#onManifest(decodeManifest(value));
    else if (key.startsWith(SETTINGS_PREFIX)) {
      const { volume, mode } = decodeSettings(value);
      this.#onMember(volume, deploymentOf(mode));
    } else this.#checkNotDropped();
  }

  #onName(name: string, volume: VolumeId | null): void {
    if (volume === this.volumeNamed(name)) return;
    this.#names.set(name, volume);
    if (name === VOLUME && this.#live === null && volume !== null) this.#makeLive(volume);
    else if (name === VOLUME && (volume === null || volume !== this.writable))
      this.#violate('name', `the name moves to ${volume}, but ${this.#live} is live`);
    if (name.startsWith(VOLUME)) this.#step(`${name} ${volume === null ? 'is taken away' : 'is bound'}`);
  }

  #onMember(volume: VolumeId, member: DeploymentMember | null): void {
    const before = this.#members.get(volume) ?? null;
    if ((member ?? before)?.name !== VOLUME) return;
    this.#members.set(volume, member);
    const [from, to] = [stateOf(before), stateOf(member)];
    if (from === to) return;
    if (to === 'decided' && volume === this.writable) this.writable = null;
    if (member?.role === 'live' && volume !== this.#live) this.#promote(volume);
    this.#step(`${from} -> ${to}`);
  }

  #promote(volume: VolumeId): void {
    const previous = this.#live as VolumeId;
    if (this.writable !== null) this.#violate('both-writable', `${volume} becomes live beside ${previous}`);
    const difference = this.differenceOf(previous, volume);
    if (difference.length > 0)
      this.#violate('lost', `${volume} becomes live, but differs from ${previous} in ${difference}`);
    this.#makeLive(volume);
    for (const watcher of this.watchers) watcher.onPromoted?.(volume);
  }

  #makeLive(volume: VolumeId): void {
    this.#live = volume;
    this.writable = volume;
    this.closed.add(volume);
  }

  #onManifest({ volume, runs }: ManifestValue): void {
    const [previous, head] = [runs.at(-2), headRun(runs)];
    if (!this.closed.has(volume) || head.id <= (this.#runs.get(volume) ?? -1)) return;
    this.#runs.set(volume, head.id);
    this.#step('a side opens a run');
    if (
      head.parent === null ||
      previous === undefined ||
      head.parent.lsn === (previous.lastCommitLsn ?? previous.lastLsn)
    )
      return;
    if (volume !== this.writable) this.#violate('backtrack', `${volume} is rewound, but is not writable`);
    const kept = new Set(this.elementsOf(volume));
    for (const watcher of this.watchers) watcher.onBacktracked?.(kept);
  }

  #checkNotDropped(): void {
    const { member } = this;
    const needsStandby = member !== null && ['following', 'switching', 'decided'].includes(member.phase);
    for (const volume of [this.#live, needsStandby ? member.standby : null])
      if (volume !== null && this.cluster.chosen.retentionOf(volume)?.dropped === true)
        this.#violate('dropped', `${volume} is dropped, but the deployment needs it`);
  }

  #step(step: string): void {
    this.cluster.world.note('sides', () => `${step}; ${this.writable ?? 'no side'} is writable`);
    for (const watcher of this.watchers) watcher.onStep?.(step);
  }

  #violate(rule: string, message: string): void {
    this.cluster.world.violate(rule, message);
  }
}

export function elementsAt({ oracle }: SimCluster, volume: VolumeId, lsn: Lsn): number[] {
  const point = oracle.pointAt(volume, lsn);
  const read = (page: number): Uint8Array => {
    const { data } = oracle.expected(point, toPageNumber(page));
    return data.length === 0 ? NEVER_WRITTEN : data;
  };
  const results: MicroOperation[] = [];
  perform(READ_ALL, { read, write: () => {} }, (result) => results.push(result));
  return elementsIn(results);
}

export function without(elements: readonly number[], others: readonly number[]): number[] {
  const excluded = new Set(others);
  return elements.filter((element) => !excluded.has(element));
}

function stateOf(member: DeploymentMember | null): string {
  return member === null ? 'none' : member.role === 'live' ? member.phase : member.role;
}
