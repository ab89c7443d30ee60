/**
 * A simulated region: a whole cluster, and the true state of its volume. That state comes from the
 * values that the registers have chosen and from the oracle, never from what a compute node reports.
 */
import { globalStateOf } from '../../../compute-node/features/global/link/mode.ts';
import type { GlobalState } from '../../../compute-node/features/global/link/state.ts';
import { PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import { type Lsn, toPageNumber, type VolumeId } from '../../../src/log/lsn.ts';
import type { ReadPoint } from '../../../src/log/run.ts';
import { BULK_LOADED_LSN } from '../../../src/register/bulk-loaded.ts';
import { NAME_PREFIX } from '../../../src/register/forgetting.ts';
import { decodeName, decodeSettings } from '../../../src/register/codec.ts';
import { decodeManifest } from '../../../src/register/manifest-codec.ts';
import type { ManifestValue } from '../../../src/register/values.ts';
import { SNAPSHOT_PIN_PREFIX } from '../../../src/timeline/resolve-point-in-time.ts';
import { headRun } from '../../../src/timeline/visibility.ts';
import type { MicroOperation } from '../../checkers/history.ts';
import type { SimCluster } from '../cluster/cluster.ts';
import { type PlannedOperation, perform } from '../cluster/objects.ts';

export const VOLUME = 'main';
export const LISTS = 10;
/** Every write appends a unique element to a list, so a state is the set of its elements. */
export const READ_ALL: readonly PlannedOperation[] = Array.from({ length: LISTS }, (_, i) => ({
  kind: 'read-list',
  key: `L${i}`,
}));

const SETTINGS_PREFIX = 'retention/settings-';
const NEVER_WRITTEN = new Uint8Array(PAGE_SIZE_BYTES);

export function elementsIn(operations: readonly MicroOperation[]): number[] {
  return operations.flatMap((operation) => (operation.kind === 'read-list' ? operation.elements : []));
}

export interface RegionWatcher {
  /** Called when a mode was committed. */
  onState(region: Region, before: GlobalState | null): void;
  /** Called when a takeover has committed its run. */
  onRun(region: Region, manifest: ManifestValue): void;
}

export class Region {
  readonly name: string;
  readonly cluster: SimCluster;
  readonly watchers: RegionWatcher[] = [];
  /** The volume that has the name. */
  volume: VolumeId | null = null;
  readonly #states = new Map<VolumeId | null, GlobalState | null>();
  readonly #versions = new Map<string, number>();
  #runName = '';

  constructor(name: string, cluster: SimCluster) {
    this.name = name;
    this.cluster = cluster;
    cluster.chosen.onChosen = (key, version, value) => this.#onChosen(key, version, value);
  }

  get state(): GlobalState | null {
    return this.#states.get(this.volume) ?? null;
  }

  /** The newest durable state, or null if there is no volume. */
  get end(): ReadPoint | null {
    const { volume, cluster } = this;
    const manifest = volume === null ? null : cluster.oracle.manifestOf(volume);
    if (volume === null || manifest === null) return null;
    const { id, firstLsn } = headRun(manifest.runs);
    return { volume, run: id, lsn: Math.max(cluster.oracle.vdlOf(volume), firstLsn - 1) as Lsn };
  }

  get tails(): readonly ReadPoint[] {
    const pins = this.volume === null ? [] : (this.cluster.chosen.retentionOf(this.volume)?.pins ?? []);
    return pins
      .filter(({ name }) => name.startsWith(`${SNAPSHOT_PIN_PREFIX}tail-`))
      .map(({ point }) => point);
  }

  pageAt(point: ReadPoint | null, page: number): Uint8Array {
    const data = point === null ? [] : this.cluster.oracle.expected(point, toPageNumber(page)).data;
    return data.length === 0 ? NEVER_WRITTEN : (data as Uint8Array);
  }

  elementsAt(point: ReadPoint | null): number[] {
    const read: MicroOperation[] = [];
    perform(READ_ALL, { read: (page) => this.pageAt(point, page), write: () => {} }, (one) => read.push(one));
    return elementsIn(read);
  }

  #onChosen(key: string, version: number, value: Uint8Array): void {
    if (version <= (this.#versions.get(key) ?? -1)) return;
    this.#versions.set(key, version);
    const before = this.state;
    if (key === NAME_PREFIX + VOLUME) this.#onNamed(decodeName(value).volume);
    if (key.startsWith(SETTINGS_PREFIX)) {
      const { volume, mode } = decodeSettings(value);
      this.#states.set(volume, globalStateOf(mode));
    }
    if (JSON.stringify(before) !== JSON.stringify(this.state)) {
      this.cluster.world.note(this.name, () => `commits ${JSON.stringify(this.state)}`);
      for (const watcher of this.watchers) watcher.onState(this, before);
    }
    if (key.startsWith('manifest/')) this.#onManifest(decodeManifest(value));
  }

  #onNamed(volume: VolumeId | null): void {
    const { oracle, world } = this.cluster;
    this.volume = volume;
    if (volume !== null && oracle.vdlOf(volume) === BULK_LOADED_LSN && this.state === null)
      world.violate('copy', `the copy in ${this.name} got its name without a mode`);
  }

  #onManifest(manifest: ManifestValue): void {
    const head = headRun(manifest.runs);
    const runName = `${manifest.volume} ${head.id}`;
    if (manifest.volume !== this.volume || runName === this.#runName) return;
    this.#runName = runName;
    this.cluster.world.note(
      this.name,
      () => `opens run ${head.id} at ${head.firstLsn - 1} from ${head.parent?.lsn}`,
    );
    for (const watcher of this.watchers) watcher.onRun(this, manifest);
  }
}
