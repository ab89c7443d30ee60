/**
 * Which volumes have had the name, according to the values that its register has chosen. It judges each response by the
 * volume that gave it:
 * 1. A write or a strong read never reaches a volume whose name had passed to another before the request began.
 * 2. Nor does it reach a volume whose drop had returned by then.
 * 3. The same holds for every other read, unless the name changed just before or the compute node is cut off.
 */
import type { VolumeId } from '../../../src/log/lsn.ts';
import { decodeName, decodeSettings } from '../../../src/register/codec.ts';
import { deploymentOf, type LiveMember } from '../../../src/register/deployment.ts';
import { NAME_PREFIX } from '../../../src/register/forgetting.ts';
import type { SimCluster } from '../cluster/cluster.ts';
import { SETTINGS_PREFIX, type SidesWatcher } from '../deployments/sides.ts';
import { VOLUME } from '../regions/region.ts';

export class Holders {
  readonly cluster: SimCluster;
  readonly watchers: SidesWatcher[] = [];
  current: VolumeId | null = null;
  /** Each entry lasts until the next volume has the name, or the drop has returned. A rollback adds another. */
  readonly #terms: { readonly volume: VolumeId; readonly tenant: number; untilMs: number; why: string }[] =
    [];
  readonly #members = new Map<VolumeId | null, LiveMember | null>();
  readonly #versions = new Map<string, number>();

  constructor(cluster: SimCluster) {
    this.cluster = cluster;
    for (const compute of cluster.computes) compute.tenantOf = (volume) => this.#termOf(volume)?.tenant;
    cluster.chosen.onChosen = (key, version, value) => {
      if (version <= (this.#versions.get(key) ?? -1)) return;
      this.#versions.set(key, version);
      if (key === NAME_PREFIX + VOLUME) this.#onName(decodeName(value).volume);
      else if (key.startsWith(SETTINGS_PREFIX)) this.#onSettings(value);
      else if (cluster.chosen.retentionOf(key.slice('retention/'.length) as VolumeId)?.dropped === true)
        this.#step('a volume is marked as dropped');
    };
  }

  /** The deployment of the volume that has the name, if any. */
  get member(): LiveMember | null {
    return this.#members.get(this.current) ?? null;
  }

  onDropReturned(volume: VolumeId): void {
    this.#end(volume, 'its drop had returned');
  }

  /** Checks a response to a request that began at `sinceMs`. */
  check(what: string, volume: VolumeId, sinceMs: number): void {
    const { untilMs = 0, why = 'it never had the name' } = this.#termOf(volume) ?? {};
    if (untilMs < sinceMs) this.cluster.world.violate('name', `${what} reached ${volume}, although ${why}`);
  }

  #termOf(volume: VolumeId | undefined) {
    return this.#terms.findLast((term) => term.volume === volume);
  }

  #end(volume: VolumeId | undefined, why: string): void {
    const term = this.#termOf(volume);
    if (term?.untilMs === Number.POSITIVE_INFINITY)
      Object.assign(term, { untilMs: this.cluster.world.nowMs, why });
  }

  #onName(volume: VolumeId | null): void {
    const before = this.current;
    this.current = volume;
    if (volume === null) this.#step('the name is taken away');
    if (volume === null || volume === before) return;
    this.#end(this.#terms.at(-1)?.volume, `the name had passed to ${volume}`);
    const tenant = (this.#terms.at(-1)?.tenant ?? 0) + (before === null ? 1 : 0);
    this.#terms.push({ volume, tenant, untilMs: Number.POSITIVE_INFINITY, why: '' });
    this.#step(before === null ? 'the name is given' : 'the name moves');
  }

  #onSettings(value: Uint8Array): void {
    const { volume, mode } = decodeSettings(value);
    const member = deploymentOf(mode);
    this.#members.set(volume, member?.role === 'live' ? member : null);
    if (volume === this.current && (member === null || mode?.kind === 'frozen'))
      this.#step('a move is prepared');
  }

  #step(step: string): void {
    this.cluster.world.note('holders', () => `${step}; it leads to ${this.current}`);
    for (const watcher of this.watchers) watcher.onStep?.(step);
  }
}
