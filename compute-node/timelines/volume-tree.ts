/**
 * Lists all volumes with their parents and sizes. Registers are read in bulk, so a thousand volumes cost only
 * a few requests per node.
 *
 * Sizes come from the segments' own reports and cover a volume's log and pages on all six nodes. Page sizes
 * are approximate. A clone's shared size is the current size of all its ancestors, so it is an upper bound.
 */
import { type Grant, roleAt } from '../../src/access/roles.ts';
import { isTidemarkError } from '../../src/base/errors.ts';
import type { VolumeId } from '../../src/log/lsn.ts';
import type { RunParent } from '../../src/log/run.ts';
import type { SegmentStatus } from '../../src/messages/status.ts';
import { WRITE_QUORUM } from '../../src/quorum/quorum.ts';
import { decodeManifest, decodeRetention } from '../../src/register/codec.ts';
import { decodeMoved, placeOf, registerKey, type VolumeRegister } from '../../src/register/place.ts';
import { sqlSettingsOf } from '../../src/register/settings.ts';
import { SNAPSHOT_PIN_PREFIX } from '../../src/timeline/resolve-point-in-time.ts';
import type { NamedVolume } from '../cluster/io/directory.ts';
import { scanRegisters } from '../cluster/io/register-scan.ts';
import type { VolumeNode } from './api.ts';
import type { ComputeContext } from './context.ts';
import { originOf } from './origin.ts';
import { isClonePin, isSnapshotPin } from './pins.ts';

const STATUS_TIMEOUT_MS = 1_500;
const READ_CONCURRENCY = 16;

export async function volumeTree(context: ComputeContext): Promise<readonly VolumeNode[]> {
  const { directory } = context;
  // Dropped ancestors have a record but no name.
  const records = await directory.records.list();
  const [names, manifests, retentions, settings, bytes] = await Promise.all([
    directory.list(),
    readAll(context, 'manifest', records),
    readAll(context, 'retention', records),
    directory.settings.readAll(records.map(({ volume }) => volume)),
    ownBytes(context),
  ]);
  const parents = new Map([...manifests].map(([volume, value]) => [volume, parentOf(value, volume)]));
  const nameOf = new Map(names.map(({ volume, name }) => [volume, name]));
  const { wallMicros } = context.clock.now();
  return names.flatMap(({ name, volume }) => {
    const value = retentions.get(volume);
    // The volume was created or dropped during the listing.
    if (value === undefined) return [];
    const { windowMs, pins, expiresAtMicros } = decodeRetention(value);
    const parent = parents.get(volume) ?? null;
    const ancestors = ancestorsOf(volume, parents);
    const mode = settings.get(volume)?.mode;
    const isReadOnly = mode?.kind === 'following' || mode?.kind === 'secondary';
    const origin = originOf(mode);
    const earlier = (origin.snapshots ?? []).filter(({ name, keeper }) => {
      const ofKeeper = retentions.get(keeper);
      return (
        ofKeeper && decodeRetention(ofKeeper).pins.some((pin) => pin.name === SNAPSHOT_PIN_PREFIX + name)
      );
    });
    const snapshots = earlier.length + pins.filter(isSnapshotPin).length;
    const isKept = mode?.manager != null || snapshots > 0 || pins.some(isClonePin);
    const isOverdue = isKept && expiresAtMicros !== undefined && expiresAtMicros <= wallMicros;
    return [
      {
        name,
        volume,
        parent: parent && { ...parent, name: nameOf.get(parent.volume) ?? null },
        ownBytes: bytes && (bytes.get(volume) ?? 0),
        sharedBytes: bytes && ancestors.reduce((sum, ancestor) => sum + (bytes.get(ancestor) ?? 0), 0),
        windowMs,
        snapshots,
        ...sqlSettingsOf(settings.get(volume) ?? {}),
        ...(expiresAtMicros !== undefined && { expiresAtMicros }),
        ...(isOverdue && { isOverdue }),
        ...(origin.isMasked === true && { isMasked: true as const }),
        ...(isReadOnly && { readOnlyReason: mode.manager?.role ?? `is ${mode.kind}` }),
      },
    ];
  });
}

/** Returns the volumes that a client may read, and hides the names of parents that it may not. */
export function readableVolumes(
  volumes: readonly VolumeNode[],
  grants: readonly Grant[],
): readonly VolumeNode[] {
  const isReadable = (name: string | null): boolean => name === null || roleAt(grants, name) !== null;
  return volumes
    .filter(({ name }) => isReadable(name))
    .map((node) =>
      node.parent === null || isReadable(node.parent.name)
        ? node
        : { ...node, parent: { ...node.parent, name: null } },
    );
}

function parentOf(manifest: Uint8Array, volume: VolumeId): RunParent | null {
  const parent = decodeManifest(manifest).runs[0]?.parent ?? null;
  return parent?.volume === volume ? null : parent;
}

function ancestorsOf(volume: VolumeId, parents: ReadonlyMap<VolumeId, RunParent | null>): VolumeId[] {
  const ancestors: VolumeId[] = [];
  for (let at = parents.get(volume) ?? null; at !== null; at = parents.get(at.volume) ?? null) {
    if (ancestors.includes(at.volume)) break;
    ancestors.push(at.volume);
  }
  return ancestors;
}

/**
 * Returns the committed register value of each volume. It scans once per set of six register members, and
 * reads registers that have moved individually.
 */
export async function readAll(
  { directory, clients }: ComputeContext,
  register: VolumeRegister,
  volumes: readonly NamedVolume[],
): Promise<ReadonlyMap<VolumeId, Uint8Array>> {
  const { registers } = directory;
  const { clusterId } = directory.cluster;
  const bySix = new Map<string, NamedVolume[]>();
  for (const named of volumes) {
    const six = named.registerMembers.join();
    const group = bySix.get(six);
    if (group === undefined) bySix.set(six, [named]);
    else group.push(named);
  }
  const found = new Map<VolumeId, Uint8Array>();
  const others: NamedVolume[] = [];
  for (const group of bySix.values()) {
    const members = group[0]?.registerMembers ?? [];
    const keys = new Map(group.map((named) => [registerKey(register, named.volume, placeOf(named)), named]));
    const options = { registers, clients, clusterId, members };
    const filter = { isWanted: (key: string) => keys.has(key), isDisturbing: register !== 'manifest' };
    for (const [key, value] of await scanRegisters(options, `${register}/`, filter)) {
      const named = keys.get(key) as NamedVolume;
      if (decodeMoved(value) === null) found.set(named.volume, value);
      else others.push(named);
    }
  }
  for (let at = 0; at < others.length; at += READ_CONCURRENCY) {
    await Promise.all(
      others.slice(at, at + READ_CONCURRENCY).map(async (named) => {
        const { content } = await registers.readVolume(register, named.volume, placeOf(named));
        if (content.value !== null) found.set(named.volume, content.value);
      }),
    );
  }
  return found;
}

/** Returns each volume's size, or null if too few nodes responded. Missing nodes count as the average. */
async function ownBytes({
  directory,
  clients,
}: ComputeContext): Promise<ReadonlyMap<VolumeId, number> | null> {
  const { clusterId, nodes } = directory.cluster;
  const replies = await Promise.all(
    nodes.map(async ({ nodeId }): Promise<readonly SegmentStatus[] | null> => {
      try {
        const status = await clients
          .get(nodeId)
          ?.call('status', { clusterId }, { timeoutMs: STATUS_TIMEOUT_MS });
        return status === undefined || status.refusal !== null ? null : status.segments;
      } catch (error) {
        if (!isTidemarkError(error)) throw error;
        return null;
      }
    }),
  );
  const responded = replies.filter((segments) => segments !== null);
  if (responded.length < WRITE_QUORUM) return null;
  const bytes = new Map<VolumeId, number>();
  for (const { volume, storedBytes, pageBytes } of responded.flat())
    bytes.set(volume, (bytes.get(volume) ?? 0) + storedBytes + pageBytes);
  const share = nodes.length / responded.length;
  return new Map([...bytes].map(([volume, sum]) => [volume, Math.round(sum * share)]));
}
