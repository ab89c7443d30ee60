/**
 * Follows where the registers say that everything is, and checks each change as it is chosen.
 *
 * Invariants
 * 1. No zone has three copies of a segment, of a volume's registers or of the metadata.
 * 2. A member leaves a PG only after its replacement is hydrated.
 * 3. Only a node that the run has excused is declared lost or gives up a copy.
 */
import { metadataPlaceOf } from '../../../compute-node/cluster/io/cluster-nodes.ts';
import type { NodeId, VolumeId } from '../../../src/log/lsn.ts';
import { COPIES_PER_AZ } from '../../../src/quorum/quorum.ts';
import { decodeCluster, decodeName } from '../../../src/register/codec.ts';
import { decodeManifest } from '../../../src/register/manifest-codec.ts';
import { decodeRound, NAME_PREFIX, RECORD_PREFIX, ROUND_KEY } from '../../../src/register/forgetting.ts';
import type { ClusterValue, ManifestValue, NameValue } from '../../../src/register/values.ts';
import { compareManifests } from '../../../storage-node/core/segment/manifests.ts';
import type { SimCluster } from '../cluster/cluster.ts';

export class Placements {
  /** The nodes that may be declared lost and give up their copies. */
  readonly excused = new Set<NodeId>();
  /** The nodes to which nothing may move. */
  readonly shunned = new Set<NodeId>();
  readonly forgotten = new Set<VolumeId>();
  /** The number of membership changes and moves of a seat that have begun. */
  moves = 0;
  /** Set once the cluster has been created. */
  value!: ClusterValue;
  readonly #cluster: SimCluster;
  #version = -1;
  readonly #manifests = new Map<VolumeId, ManifestValue>();
  /** The names and records by key. */
  readonly #entries = new Map<string, NameValue & { readonly version: number }>();

  constructor(cluster: SimCluster) {
    this.#cluster = cluster;
    cluster.chosen.onChosen = (key, version, value) => {
      if (key === 'cluster') this.#onCluster(version, decodeCluster(value));
      else if (key.startsWith('manifest/')) this.#onManifest(decodeManifest(value));
      else if (key.startsWith(NAME_PREFIX) || key.startsWith(RECORD_PREFIX))
        this.#onEntry(key, version, decodeName(value));
      else if (key === ROUND_KEY)
        for (const { volume } of decodeRound(value).volumes) this.forgotten.add(volume);
    };
  }

  get seats(): readonly NodeId[] {
    return metadataPlaceOf(this.value).seats.map(({ nodeId }) => nodeId);
  }

  get isChanging(): boolean {
    return this.#needed().some(({ manifest }) => manifest.pgs.some(({ proposed }) => proposed !== null));
  }

  isUsed(node: NodeId): boolean {
    return (
      this.seats.includes(node) ||
      this.#needed().some(
        ({ manifest, entry }) =>
          entry.registerMembers.includes(node) || manifest.pgs.some(({ members }) => members.includes(node)),
      )
    );
  }

  /** Describes something that lacks six copies on running nodes, or returns null. */
  whatLacksCopies(): string | null {
    const coreOf = (node: NodeId) => this.#cluster.node(node).core;
    const generation = this.value.metadata?.generation ?? 0;
    for (const node of this.seats) {
      const core = coreOf(node);
      if (core?.isIntact !== true || core.metadata.isCopying) return `${node} does not vote in its seat`;
      if ((core.metadata.place?.generation ?? 0) !== generation) return `${node} knows an old place`;
    }
    for (const { manifest, entry } of this.#needed()) {
      const { volume, pgs } = manifest;
      const down = entry.registerMembers.find((node) => coreOf(node) === null);
      if (down !== undefined) return `the registers of ${entry.name} are on ${down}`;
      for (const { pg, members, proposed } of pgs) {
        if (proposed !== null) return `${entry.name}/${pg} is changing from ${members} to ${proposed}`;
        // A clone has no segments until it is first opened.
        const isOpened = members.some((node) => coreOf(node)?.segments.get(volume, pg));
        const lacking = members.find(
          (node) =>
            coreOf(node) === null || (isOpened && !coreOf(node)?.segments.get(volume, pg)?.isHydrated),
        );
        if (lacking !== undefined) return `${lacking} has no copy of ${entry.name}/${pg}`;
      }
    }
    return null;
  }

  /** Returns the named volumes, and the dropped ones that clones still read. */
  #needed(): { readonly manifest: ManifestValue; readonly entry: NameValue }[] {
    return [...this.#manifests.values()].flatMap((manifest) => {
      const record = this.#entries.get(RECORD_PREFIX + manifest.volume);
      const name = this.#entries.get(NAME_PREFIX + record?.name);
      if (name?.volume === manifest.volume) return { manifest, entry: name };
      const retention = this.#cluster.chosen.retentionOf(manifest.volume);
      const isRead = retention?.dropped === true && retention.pins.length > 0;
      return record !== undefined && isRead ? { manifest, entry: record } : [];
    });
  }

  #onCluster(version: number, value: ClusterValue): void {
    if (version <= this.#version) return;
    const before = this.#version < 0 ? null : { seats: this.seats, lost: this.value.lost ?? [] };
    this.#version = version;
    this.value = value;
    const { world } = this.#cluster;
    const { lost = [], vacated = [], draining } = value;
    world.note(
      'cluster',
      () => `seats ${this.seats}; lost ${lost}; draining ${draining}; vacated ${vacated}`,
    );
    if (before === null) return;
    for (const node of lost)
      if (!before.lost.includes(node) && !this.excused.has(node))
        world.violate('needless-repair', `${node} was declared lost`);
    this.#onMove('the metadata', before.seats, this.seats);
  }

  #onEntry(key: string, version: number, value: NameValue): void {
    if (version <= (this.#entries.get(key)?.version ?? -1)) return;
    this.#entries.set(key, { ...value, version });
    this.#checkZones(key, value.registerMembers);
  }

  #onManifest(manifest: ManifestValue): void {
    const { volume } = manifest;
    const before = this.#manifests.get(volume);
    if (before !== undefined && compareManifests(manifest, before) <= 0) return;
    this.#manifests.set(volume, manifest);
    for (const { pg, members, proposed } of manifest.pgs) {
      const old = before?.pgs[pg];
      this.#checkZones(`${volume}/${pg}`, members);
      if (old === undefined) continue;
      if (proposed !== null && old.proposed === null) this.#onMove(`${volume}/${pg}`, members, proposed);
      for (const node of members.filter((member) => !old.members.includes(member))) {
        const { core } = this.#cluster.node(node);
        if (core?.isIntact === true && core.segments.get(volume, pg)?.isHydrated !== true)
          this.#cluster.world.violate('hydration', `${node} joined ${volume}/${pg} before it was hydrated`);
      }
    }
  }

  #onMove(what: string, from: readonly NodeId[], to: readonly NodeId[]): void {
    const { world } = this.#cluster;
    const leaving = from.filter((node) => !to.includes(node));
    const coming = to.filter((node) => !from.includes(node));
    if (leaving.length === 0) return;
    this.moves += 1;
    world.note('cluster', () => `${what} moves from ${leaving} to ${coming}`);
    this.#checkZones(what, to);
    if (!leaving.every((node) => this.excused.has(node)) || coming.some((node) => this.shunned.has(node)))
      world.violate('needless-repair', `${what} moves from ${leaving} to ${coming}`);
  }

  #checkZones(what: string, members: readonly NodeId[]): void {
    const zones = members.map((node) => this.#cluster.node(node).az);
    if (zones.some((zone) => zones.filter((other) => other === zone).length > COPIES_PER_AZ))
      this.#cluster.world.violate('zones', `${what} has three copies in one zone: ${members}`);
  }
}
