/**
 * Collects what the disks know: the newest value of each register, and the segments of each volume. Its memory grows with
 * the number of volumes, and not with their size.
 */
import { holderOf } from '../../../compute-node/cluster/io/name-moves.ts';
import { isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import { compareEpochs } from '../../../src/log/epoch.ts';
import type { NodeId, VolumeId } from '../../../src/log/lsn.ts';
import type { AcceptedRegister } from '../../../src/messages/registers.ts';
import type { ListedSegment, Listing, ListingCursor } from '../../../src/messages/salvage.ts';
import { sameBytes } from '../../../src/register/bytes.ts';
import { decodeName, decodeRetention } from '../../../src/register/codec.ts';
import { decodeRound, NAME_PREFIX, volumeOfKey } from '../../../src/register/forgetting.ts';
import { decodeManifest } from '../../../src/register/manifest-codec.ts';
import { decodeMoved } from '../../../src/register/place.ts';
import type { ManifestValue, RetentionValue } from '../../../src/register/values.ts';
import { ask, type Disk, type UnreadDisk } from './disk.ts';

export interface SurveyedDisk extends Disk {
  readonly nodeId: NodeId;
  readonly clusterId: string;
  readonly hasAllRegisters: boolean;
  /** The number of the forgetting round that it has reached. */
  readonly round: number;
}

export interface SegmentCopy extends Omit<ListedSegment, 'manifest' | 'retention'> {
  readonly disk: SurveyedDisk;
  readonly manifest: ManifestValue;
}

/** All that the disks have of one volume, apart from the registers of the metadata. */
export class VolumeTraces {
  readonly copies: SegmentCopy[] = [];
  /** True if a segment has learned of the drop, or a forgetting round lists the volume. */
  isDropped = false;
  /** True if any disk has a name that leads to the volume, or is reserved for it. */
  wasNamed = false;
  /** The latest forgetting round among the disks that know the volume. */
  round = 0;
  /** The installed retention value with the highest GC horizon. */
  retention: RetentionValue | null = null;
}

/** The key of a volume's manifest or retention, which ends with a generation once the register has moved. */
const MOVABLE_KEY = /^((?:manifest|retention)\/[0-9a-z]{16})(?:-(\d+))?$/;

interface NewestValue extends AcceptedRegister {
  readonly generation: number;
}

export class Survey {
  readonly disks: SurveyedDisk[] = [];
  readonly unread: UnreadDisk[] = [];
  readonly volumes = new Map<VolumeId, VolumeTraces>();
  readonly #registers = new Map<string, NewestValue>();
  /** The last manifest of each volume, which most of its other segments have too. */
  readonly #manifests = new Map<VolumeId, { readonly bytes: Uint8Array; readonly value: ManifestValue }>();

  /** Rejects with WRONG_CLUSTER if the disks belong to several clusters. */
  static async of(disks: readonly Disk[], onDisk: (done: number) => void): Promise<Survey> {
    const survey = new Survey();
    for (const [at, disk] of disks.entries()) {
      onDisk(at);
      try {
        await survey.#read(disk);
      } catch (error) {
        if (!isTidemarkError(error)) throw error;
        survey.unread.push({ name: disk.name, why: error.message });
      }
    }
    survey.#manifests.clear();
    survey.#requireOneCluster();
    return survey;
  }

  get clusterId(): string {
    return this.disks.find(({ clusterId }) => clusterId !== '')?.clusterId ?? '';
  }

  /** Returns the newest value that any disk has accepted, wherever the register has moved, or null. */
  register<Value>(
    key: string,
    decode: (bytes: Uint8Array) => Value,
  ): { readonly value: Value; readonly version: number } | null {
    const found = this.#registers.get(key);
    if (found === undefined) return null;
    return { value: decode(decodeMoved(found.value)?.value ?? found.value), version: found.version };
  }

  keys(prefix: string): readonly string[] {
    return [...this.#registers.keys()].filter((key) => key.startsWith(prefix));
  }

  async #read(source: Disk): Promise<void> {
    const disk = {
      name: source.name,
      ask: source.ask,
      nodeId: '' as NodeId,
      clusterId: '',
      hasAllRegisters: false,
      round: 0,
    };
    const known = new Set<VolumeTraces>();
    const tracesOf = (volume: VolumeId): VolumeTraces => {
      const traces = this.volumes.getOrInsertComputed(volume, () => new VolumeTraces());
      known.add(traces);
      return traces;
    };
    for (let cursor: ListingCursor | null = { afterKey: '', afterPosition: 0 }; cursor !== null;) {
      const listing = (await ask(source, { listing: cursor })).listing as Listing;
      if (!this.disks.includes(disk)) this.disks.push(disk);
      Object.assign(disk, { nodeId: listing.nodeId, clusterId: listing.clusterId });
      for (const register of listing.registers) this.#takeRegister(register, tracesOf);
      for (const segment of listing.segments) this.#takeSegment(disk, segment, tracesOf(segment.volume));
      cursor = listing.next;
      if (cursor !== null) continue;
      const round = decodeRound(listing.round);
      Object.assign(disk, { round: round.number, hasAllRegisters: listing.hasAllRegisters });
      for (const { volume } of round.volumes) tracesOf(volume).isDropped = true;
    }
    for (const traces of known) traces.round = Math.max(traces.round, disk.round);
  }

  #takeRegister(register: AcceptedRegister, tracesOf: (volume: VolumeId) => VolumeTraces): void {
    const [, key = register.key, moves = 0] = MOVABLE_KEY.exec(register.key) ?? [];
    if (key.startsWith('usage/')) return;
    if (key.startsWith(NAME_PREFIX)) {
      const name = decodeName(register.value);
      const holder = holderOf(name);
      if (holder !== null) tracesOf(holder).wasNamed = true;
    }
    const volume = key.startsWith('retention/clones-') ? null : volumeOfKey(key);
    if (volume !== null) tracesOf(volume);
    const generation = Number(moves);
    const known = this.#registers.get(key);
    const isNewer =
      known === undefined ||
      (generation - known.generation ||
        compareEpochs(register.ballot, known.ballot) ||
        register.version - known.version) > 0;
    // A view would keep its whole reply in memory.
    if (isNewer) this.#registers.set(key, { ...register, value: new Uint8Array(register.value), generation });
  }

  #takeSegment(
    disk: SurveyedDisk,
    { manifest, retention, ...segment }: ListedSegment,
    traces: VolumeTraces,
  ): void {
    traces.isDropped ||= segment.isDropped;
    if (retention.length > 0) {
      const value = decodeRetention(retention);
      if (value.floor >= (traces.retention?.floor ?? 0)) traces.retention = value;
    }
    if (manifest.length === 0) return;
    let last = this.#manifests.get(segment.volume);
    if (last === undefined || !sameBytes(last.bytes, manifest))
      last = { bytes: new Uint8Array(manifest), value: decodeManifest(manifest) };
    this.#manifests.set(segment.volume, last);
    traces.copies.push({ ...segment, disk, manifest: last.value });
  }

  #requireOneCluster(): void {
    const members = this.disks.filter(({ clusterId }) => clusterId !== '');
    if (members.every(({ clusterId }) => clusterId === this.clusterId)) return;
    const list = members.map(({ name, clusterId }) => `${name} to ${clusterId}`).join(', ');
    throw new TidemarkError('WRONG_CLUSTER', `the disks belong to different clusters: ${list}`, {
      nextStep: 'Salvage each cluster by itself, into a store of its own.',
    });
  }
}
