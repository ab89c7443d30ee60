/**
 * Tracks the values that registers have chosen: those that four acceptors accepted in one ballot. It counts
 * acceptances in accept responses, and also in later prepare responses, because an acceptor may crash after
 * it accepts and before it responds. It is a violation if one version has two chosen values, or if a node
 * installs a manifest that was never chosen.
 */
import { Buffer } from 'node:buffer';
import type { IncomingRequest, OutgoingReply } from '../../../src/adapters/grpc/server.ts';
import { formatEpoch } from '../../../src/log/epoch.ts';
import type { NodeId, VolumeId } from '../../../src/log/lsn.ts';
import type { RegisterAcceptRequest, RegisterPrepareReply } from '../../../src/messages/registers.ts';
import type { InstallRequest } from '../../../src/messages/take-over.ts';
import { WRITE_QUORUM } from '../../../src/quorum/quorum.ts';
import type { ReadPoint } from '../../../src/log/run.ts';
import { decodeCloneGroup } from '../../../src/register/clone-group.ts';
import { decodeRetention } from '../../../src/register/codec.ts';
import { decodeManifest } from '../../../src/register/manifest-codec.ts';
import { decodeMoved } from '../../../src/register/place.ts';
import type { ManifestValue, RetentionValue } from '../../../src/register/values.ts';
import {
  childOf,
  groupOf,
  isClonePin,
  isGroupPin,
  type Pin,
} from '../../../compute-node/timelines/pins/pins.ts';
import type { World } from '../world/world.ts';
import {
  decodeRound,
  type ForgettingRound,
  keysOfVolume,
  ROUND_KEY,
} from '../../../src/register/forgetting.ts';

const MANIFEST_PREFIX = 'manifest/';
const RETENTION_PREFIX = 'retention/';
const GROUP_PREFIX = 'retention/clones-';
/** Registers of other kinds whose keys have the same prefix. */
const NO_RETENTION =
  /^retention\/(forgetting$|(backup|clock|merges|replicas|clones|settings|cluster|compute)-)/;

interface ManifestListener {
  onManifestChosen(manifest: ManifestValue): void;
}

/** A register's versions start again after it moves, so the generation is compared first. */
interface Place {
  readonly generation: number;
  readonly version: number;
}

export class ChosenValues {
  readonly #world: World;
  readonly #oracle: ManifestListener;
  /** Maps `key version ballot` to the nodes that accepted. */
  readonly #accepted = new Map<string, Set<NodeId>>();
  /** Maps `key version` to the chosen value. */
  readonly #chosen = new Map<string, Uint8Array>();
  readonly #manifests = new Map<VolumeId, Uint8Array[]>();
  /** Retention values, as text. */
  readonly #retentions = new Set<string>();
  readonly #newestRetention = new Map<VolumeId, Place & { readonly value: RetentionValue }>();
  readonly #groups = new Map<string, { readonly version: number; readonly clones: readonly VolumeId[] }>();

  /** The registers that were forgotten. Their versions start again. */
  readonly #forgotten = new Set<string>();

  /** Called after a value was chosen. */
  onChosen: (key: string, version: number, value: Uint8Array) => void = () => {};

  constructor(world: World, oracle: ManifestListener) {
    this.#world = world;
    this.#oracle = oracle;
  }

  onExchange(node: NodeId, request: IncomingRequest, reply: OutgoingReply): void {
    if (request.method === 'registerAccept' && reply.method === 'registerAccept' && reply.body.accepted)
      this.#onAccepted(node, request.body);
    if (request.method === 'registerPrepare' && reply.method === 'registerPrepare')
      this.#onReported(node, request.body.key, reply.body);
    if (request.method === 'peek' && reply.method === 'peek')
      for (const [at, peeked] of reply.body.registers.entries())
        this.#onReported(node, request.body.keys[at]!, peeked);
    if (request.method === 'fence' && reply.method === 'fence' && reply.body.peeked)
      this.#onReported(node, request.body.peekKey!, reply.body.peeked);
    if (request.method === 'install' && reply.method === 'install' && reply.body.installed)
      this.#onInstalled(node, request.body);
  }

  /** True if the retention register of any volume ever chose this value. */
  isChosenRetention(value: Uint8Array): boolean {
    return this.#retentions.has(Buffer.from(value).toString('latin1'));
  }

  /** Returns the last chosen value, or null if there is none. */
  retentionOf(volume: VolumeId): RetentionValue | null {
    return this.#newestRetention.get(volume)?.value ?? null;
  }

  /** True if the clone has or shares a pin at `point`. */
  isPinnedFor(clone: VolumeId, { volume, lsn }: ReadPoint): boolean {
    const pins = this.retentionOf(volume)?.pins.filter(isClonePin) ?? [];
    return pins.some((pin) => pin.point.lsn === lsn && this.#clonesOf(pin).includes(clone));
  }

  #onAccepted(node: NodeId, { key, version, ballot, value }: Omit<RegisterAcceptRequest, 'clusterId'>): void {
    const name = `${key} ${version}`;
    const inBallot = `${name} ${formatEpoch(ballot)}`;
    const acceptors = this.#accepted.get(inBallot) ?? new Set();
    if (acceptors.has(node)) return;
    this.#accepted.set(inBallot, acceptors.add(node));
    if (acceptors.size !== WRITE_QUORUM) return;
    const before = this.#chosen.get(name);
    if (before !== undefined) {
      if (Buffer.compare(before, value) !== 0 && !this.#forgotten.has(key))
        this.#world.violate('register', `register ${key} has chosen two values for version ${version}`);
      return;
    }
    this.#chosen.set(name, value);
    // A tombstone carries the value that the register continues with at its new location.
    const content = decodeMoved(value)?.value ?? value;
    if (key.startsWith(RETENTION_PREFIX) && !NO_RETENTION.test(key)) {
      this.#retentions.add(Buffer.from(content).toString('latin1'));
      this.#onRetentionChosen(key, version, decodeRetention(content));
    }
    if (key.startsWith(MANIFEST_PREFIX)) this.#onManifestChosen(content);
    if (key.startsWith(GROUP_PREFIX))
      this.#onGroupChosen(key.slice(GROUP_PREFIX.length), version, decodeCloneGroup(content));
    if (key === ROUND_KEY) this.#onRoundChosen(decodeRound(content));
    this.onChosen(key, version, content);
  }

  #onRoundChosen({ volumes, values }: ForgettingRound): void {
    for (const key of [...volumes.flatMap(keysOfVolume), ...values.map(({ key }) => key)])
      this.#forgotten.add(key);
    for (const { volume } of volumes) {
      const retention = this.retentionOf(volume);
      if (retention !== null && (!retention.dropped || retention.pins.length > 0))
        this.#world.violate('forgetting', `${volume} is being forgotten although it is still needed`);
    }
  }

  #onManifestChosen(content: Uint8Array): void {
    const manifest = decodeManifest(content);
    const manifests = this.#manifests.get(manifest.volume) ?? [];
    manifests.push(content);
    this.#manifests.set(manifest.volume, manifests);
    const closed = manifest.runs.at(-2);
    const { floor = 0 } = this.retentionOf(manifest.volume) ?? {};
    if (closed?.lastCommitLsn !== undefined && floor > closed.lastCommitLsn && floor <= (closed.lastLsn ?? 0))
      this.#world.violate('floor', `the GC horizon ${floor} of ${manifest.volume} lies in an abandoned span`);
    this.#oracle.onManifestChosen(manifest);
  }

  /**
   * A clone's pin may be removed only when the clone's own register shows that nothing reads through it, now
   * or later.
   */
  #onRetentionChosen(key: string, version: number, value: RetentionValue): void {
    const before = this.#newestRetention.get(value.volume);
    const generation = generationOf(key);
    if (before !== undefined && !isLater({ generation, version }, before)) return;
    this.#newestRetention.set(value.volume, { generation, version, value });
    for (const pin of before?.value.pins ?? []) {
      if (!isClonePin(pin) || value.pins.some(({ name }) => name === pin.name)) continue;
      for (const clone of this.#clonesOf(pin))
        this.#checkReleased(clone, `pin ${pin.name} of ${value.volume}`);
    }
  }

  #onGroupChosen(group: string, version: number, clones: readonly VolumeId[]): void {
    const before = this.#groups.get(group);
    if (before !== undefined && version <= before.version) return;
    this.#groups.set(group, { version, clones });
    for (const clone of before?.clones ?? [])
      if (!clones.includes(clone)) this.#checkReleased(clone, `group ${group}`);
  }

  #clonesOf(pin: Pin): readonly VolumeId[] {
    return isGroupPin(pin) ? (this.#groups.get(groupOf(pin))?.clones ?? []) : [childOf(pin)];
  }

  #checkReleased(clone: VolumeId, what: string): void {
    const retention = this.retentionOf(clone);
    if (retention?.dropped !== true || retention.pins.length > 0)
      this.#world.violate('pin', `clone ${clone} lost ${what} before it was finally dropped`);
  }

  #onReported(node: NodeId, key: string, reply: RegisterPrepareReply): void {
    const { acceptedBallot: ballot, acceptedVersion: version, acceptedValue: value } = reply;
    if (ballot !== null) this.#onAccepted(node, { key, ballot, version, value });
  }

  #onInstalled(node: NodeId, { volume, manifest }: InstallRequest): void {
    const isChosen = this.#manifests.get(volume)?.some((chosen) => Buffer.compare(chosen, manifest) === 0);
    if (isChosen !== true)
      this.#world.violate('register', `${node} installed a manifest of ${volume} that was never committed`);
  }
}

/** Parses the key format of src/register/place.ts. */
function generationOf(key: string): number {
  return Number(key.split('-')[1] ?? '0');
}

function isLater(one: Place, other: Place): boolean {
  return one.generation === other.generation
    ? one.version > other.version
    : one.generation > other.generation;
}
