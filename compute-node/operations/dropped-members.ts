/**
 * Changes the membership of a dropped volume that clones still read, or of the retired side of a deployment. It
 * has no writer, so whichever compute node runs the repair or the operator's command commits its manifests.
 *
 * The log of such a volume is final and no quorum of it is counted any more. A change only has to keep six
 * copies of what the clones read.
 *
 * Invariants
 * 1. A member is removed only after its replacement is hydrated.
 * 2. A manifest changes only in its members and its epoch. The epoch exceeds every known promise, because a
 *    takeover that the drop interrupted may have left one behind.
 * 3. Only a committed manifest is installed.
 * 4. A newcomer that a writer added copies again. It counted in no quorum, so it may have missed the last commits.
 */
import { ignoring } from '../../src/base/errors.ts';
import type { Random } from '../../src/env/env.ts';
import { compareEpochs, NO_EPOCH, sameEpoch } from '../../src/log/epoch.ts';
import type { NodeId, PgIndex, VolumeId } from '../../src/log/lsn.ts';
import type { SegmentStatus } from '../../src/messages/status.ts';
import { QuorumSet } from '../../src/quorum/quorum-set.ts';
import { decodeRetention } from '../../src/register/codec.ts';
import { retiredOf } from '../../src/register/deployment.ts';
import { decodeManifest, encodeManifest } from '../../src/register/manifest-codec.ts';
import { isLost } from '../../src/register/node-states.ts';
import { placeOf } from '../../src/register/place.ts';
import type { ManifestValue, PgConfig } from '../../src/register/values.ts';
import { headRun } from '../../src/timeline/visibility.ts';
import type { NamedVolume, VolumeDirectory } from '../cluster/io/directory.ts';
import type { StorageNodeClients } from '../cluster/io/registers.ts';
import { readStatuses } from '../cluster/io/status/read-statuses.ts';
import { nextPlace } from '../log/write/io/register-mover.ts';
import { volumeDropped } from '../log/write/writer-errors.ts';
import type { MembersAccess, MembersReading } from './segment-mover.ts';

const CALL_TIMEOUT_MS = 2_000;
const WRITER_ID_CHARS = 16;

export interface DroppedContext {
  readonly directory: VolumeDirectory;
  readonly clients: StorageNodeClients;
  readonly random: Random;
}

/** The volume's segments on each storage node that responded, without bases. */
type Reports = ReadonlyMap<NodeId, readonly SegmentStatus[]>;

/** Returns the records of the dropped volumes that still have clones, or that may have if their registers are unreadable. */
export async function droppedParents(
  directory: VolumeDirectory,
  isReadable: (record: NamedVolume) => boolean = () => true,
): Promise<readonly NamedVolume[]> {
  const parents: NamedVolume[] = [];
  for (const record of await namelessRecords(directory))
    if (!isReadable(record) || (await droppedRetention(directory, record))?.hasClones) parents.push(record);
  return parents;
}

/** Returns the records of the volumes that are dropped, or are still being created. */
export async function namelessRecords(directory: VolumeDirectory): Promise<readonly NamedVolume[]> {
  const named = new Set((await directory.list()).map(({ volume }) => volume));
  return (await directory.records.list()).filter(({ volume }) => !named.has(volume));
}

export class DroppedMembers implements MembersAccess {
  readonly #context: DroppedContext;
  readonly #record: NamedVolume;
  readonly #retention: Uint8Array;

  /** Rejects with VOLUME_DROPPED once the last clone is gone, and nothing is left to move. */
  static async open(context: DroppedContext, volume: VolumeId): Promise<DroppedMembers> {
    const record = await context.directory.records.read(volume);
    const retention = record === null ? null : await droppedRetention(context.directory, record);
    if (record === null || retention?.hasClones !== true) throw volumeDropped(record?.name ?? volume);
    return new DroppedMembers(context, record, retention.bytes);
  }

  private constructor(context: DroppedContext, record: NamedVolume, retention: Uint8Array) {
    this.#context = context;
    this.#record = record;
    this.#retention = retention;
  }

  /** Also does a writer's work: it completes the changes that are ready, and installs the manifest. */
  async read(): Promise<MembersReading> {
    const { registers } = this.#context.directory;
    const { volume } = this.#record;
    const { content, place } = await registers.readVolume('manifest', volume, placeOf(this.#record));
    let manifest = decodeManifest(content.value as Uint8Array);
    const reports = await this.#reports(manifest);
    const isChanging = manifest.pgs.some(({ proposed }) => proposed !== null);
    if (isChanging && isWriters(manifest)) manifest = await this.#commit(reports, (config) => config);
    else if (manifest.pgs.some((config) => isHydrated(config, reports)))
      manifest = await this.#commit(reports, (config) =>
        isHydrated(config, reports) ? next(config, config.proposed ?? config.members, null) : config,
      );
    else if (isChanging && isOutbid(manifest, reports))
      manifest = await this.#commit(reports, (config) => ({ ...config }));
    await this.#install(manifest, reports);
    const changes = manifest.pgs.flatMap(({ pg, members, proposed }) =>
      proposed === null ? [] : [{ pg, from: members, to: proposed, phase: 'filling' as const }],
    );
    return { pgs: manifest.pgs, changes, registers: place };
  }

  async propose(pg: PgIndex, members: readonly NodeId[]): Promise<void> {
    // Another command may have changed the members since the caller read them.
    const isDue = (config: PgConfig): boolean =>
      config.pg === pg &&
      config.proposed === null &&
      members.filter((node) => !config.members.includes(node)).length === 1;
    await this.#change((config) => (isDue(config) ? next(config, config.members, members) : config));
  }

  async revert(pg: PgIndex): Promise<void> {
    await this.#change((config) =>
      config.pg === pg && config.proposed !== null ? next(config, config.members, null) : config,
    );
  }

  moveRegisters(members: readonly NodeId[]): Promise<void> {
    return moveDroppedRegisters(this.#context.directory, this.#record, members);
  }

  async #change(change: (config: PgConfig) => PgConfig): Promise<void> {
    const manifest = await this.#commit(new Map(), change);
    await this.#install(manifest, await this.#reports(manifest));
  }

  /** Returns the committed manifest. Nothing is written if no PG's configuration is replaced. */
  async #commit(reports: Reports, change: (config: PgConfig) => PgConfig): Promise<ManifestValue> {
    const { directory, random } = this.#context;
    const promised = [...reports.values()].flat().map(({ promisedEpoch }) => promisedEpoch?.number ?? 0);
    const writerId = random.id(WRITER_ID_CHARS);
    const changeBytes = (bytes: Uint8Array | null): Uint8Array | null => {
      const current = decodeManifest(bytes as Uint8Array);
      const pgs = (isWriters(current) ? current.pgs.map(proposedAgain) : current.pgs).map(change);
      if (pgs.every((config, pg) => config === current.pgs[pg])) return null;
      const number = promised.reduce((a, b) => Math.max(a, b), current.epoch.number) + 1;
      return encodeManifest({ ...current, epoch: { number, writerId }, pgs });
    };
    const { volume } = this.#record;
    const place = placeOf(this.#record);
    const { content } = await directory.registers.changeVolume('manifest', volume, place, changeBytes);
    return decodeManifest(content.value as Uint8Array);
  }

  /** Sends the manifest to the present and former hosts that lack it. Gossip reaches those that fail. */
  async #install(manifest: ManifestValue, reports: Reports): Promise<void> {
    const { clients, directory } = this.#context;
    const { volume, epoch } = manifest;
    const { clusterId } = directory.cluster;
    const request = {
      clusterId,
      volume,
      epoch,
      manifest: encodeManifest(manifest),
      retention: this.#retention,
    };
    for (const config of manifest.pgs) {
      const { pg } = config;
      const behind = [...reports].filter(([node, segments]) => {
        const segment = segments.find((one) => one.pg === pg);
        if (segment === undefined) return QuorumSet.of(config).nodes.includes(node);
        const order = compareEpochs(segment.installedEpoch ?? NO_EPOCH, epoch);
        return order < 0 || segment.configVersion < config.configVersion;
      });
      await Promise.all(
        behind.map(([node]) =>
          clients
            .get(node)
            ?.call('install', { ...request, pg }, { timeoutMs: CALL_TIMEOUT_MS })
            .catch(ignoring()),
        ),
      );
    }
  }

  async #reports({ volume }: ManifestValue): Promise<Reports> {
    const { clients, directory } = this.#context;
    const { clusterId } = directory.cluster;
    // Every step would otherwise wait for the timeout of a lost node that is silent.
    const nodes = directory.cluster.nodes.filter(({ nodeId }) => !isLost(directory.cluster, nodeId));
    const statuses = await readStatuses(clients, nodes, { clusterId, onlyVolume: volume }, CALL_TIMEOUT_MS);
    const isOwn = (one: SegmentStatus): boolean => one.volume === volume && !one.isBase;
    return new Map([...statuses].map(([node, { segments }]) => [node, segments.filter(isOwn)]));
  }
}

export async function moveDroppedRegisters(
  { registers, records }: VolumeDirectory,
  record: NamedVolume,
  members: readonly NodeId[],
): Promise<void> {
  const { volume } = record;
  const from = placeOf(record);
  const manifest = await registers.readVolume('manifest', volume, from);
  const retention = await registers.readVolume('retention', volume, from);
  const wanted = nextPlace(manifest.place, retention.place, members);
  const to = await registers.moveVolume('retention', volume, from, wanted);
  await registers.moveVolume('manifest', volume, from, to);
  await records.lead(volume, to);
}

/** Returns the retention value of a dropped volume, or of a retired one, which is read as if it had clones. */
export async function droppedRetention(
  { registers, settings }: VolumeDirectory,
  record: NamedVolume,
): Promise<{ readonly bytes: Uint8Array; readonly hasClones: boolean } | null> {
  const { value } = (await registers.readVolume('retention', record.volume, placeOf(record))).content;
  if (value === null) return null;
  const { dropped, pins } = decodeRetention(value);
  if (dropped) return { bytes: value, hasClones: pins.length > 0 };
  return retiredOf(await settings.readMode(record.volume)) && { bytes: value, hasClones: true };
}

/** Returns true if the PG has a pending change, and its newcomers have reported that they are hydrated for it. */
function isHydrated({ pg, configVersion, members, proposed }: PgConfig, reports: Reports): boolean {
  const isReady = (segment: SegmentStatus): boolean =>
    segment.pg === pg && segment.configVersion === configVersion && segment.hydrated && !segment.quarantined;
  return proposed?.every((node) => members.includes(node) || reports.get(node)?.some(isReady)) === true;
}

/** Returns true until this module has committed a manifest of the volume. */
function isWriters({ epoch, runs }: ManifestValue): boolean {
  return sameEpoch(epoch, headRun(runs).epoch);
}

/** A newcomer that learns of a later configuration is hydrated again. */
function proposedAgain(config: PgConfig): PgConfig {
  return config.proposed === null ? config : next(config, config.members, config.proposed);
}

/** A segment that has promised a higher epoch would refuse the manifest. */
function isOutbid({ epoch }: ManifestValue, reports: Reports): boolean {
  return [...reports.values()]
    .flat()
    .some(({ promisedEpoch }) => compareEpochs(promisedEpoch ?? NO_EPOCH, epoch) > 0);
}

function next(config: PgConfig, members: readonly NodeId[], proposed: readonly NodeId[] | null): PgConfig {
  return { ...config, configVersion: config.configVersion + 1, members, proposed };
}
