/**
 * Records where a preview came from, in its mode (src/register/mode.ts). A reset (compute-node/features/previews) gives a name
 * to a new volume, and that volume's origin carries what the name keeps.
 */
import type { Lsn, VolumeId } from '../../src/log/lsn.ts';
import { deploymentOf, namingOf } from '../../src/register/deployment.ts';
import { DEFAULT_MODE, type FirstNotes, type VolumeMode } from '../../src/register/mode.ts';
import type { Purpose } from '../../src/register/purpose.ts';
import type { ManifestValue } from '../../src/register/values.ts';
import type { ComputeContext } from './context.ts';
import type { VolumeDirectory } from '../cluster/io/directory.ts';
import { readManifest } from '../cluster/io/volume-registers.ts';

const MODE_ID_CHARS = 12;

/** A snapshot from before a reset, and the clone that holds it (keepers.ts). */
export interface KeptSnapshot {
  readonly name: string;
  readonly keeper: VolumeId;
  readonly lsn: Lsn;
  readonly committedAtMicros: number | null;
}

/** The limits that only the role `admin` may change. */
export interface VolumeLimits {
  readonly maxBytes: number | null;
  readonly windowMs: number;
}

export interface VolumeOrigin {
  /** The volume that this one was made from. If absent, that is the parent in its manifest. */
  readonly source?: VolumeId;
  /** The volume that had the name before the first reset or recovery. */
  readonly first?: VolumeId;
  /** Present in a volume that was restored under another name: the first volume of the original's name. */
  readonly copyOf?: VolumeId;
  /** Present in the copy of a clone from another region: the id of that clone. */
  readonly remoteClone?: VolumeId;
  /** Present in a volume that existed before it received a restore: when that restore ended. */
  readonly adoptedAtMicros?: number;
  readonly isMasked?: boolean;
  /** True if the volume was made with `--reset`, which declares it disposable. */
  readonly isResettable?: boolean;
  /** The duration by which a reset renews the expiry. */
  readonly lifetimeMs?: number;
  /** The limits that the volume took from its source. A reset updates each limit that still has this value. */
  readonly inherited?: Partial<VolumeLimits> | undefined;
  readonly snapshots?: readonly KeptSnapshot[];
  /** Present in a keeper: the snapshot that it holds, and the volume that its reset gave the name to. */
  readonly keeps?: { readonly name: string; readonly snapshot: string; readonly successor: VolumeId };
}

/** The part of an origin that a backup keeps. Each id is that of a name's first volume, which a recovery preserves. */
export interface Ancestry extends Omit<VolumeOrigin, 'snapshots' | 'keeps'> {
  readonly first: VolumeId;
}

/** What is known about the volumes that have had one name, through resets and deployments. */
export interface NameLineage {
  /** The ids by which the name is recognized. Two volumes have had the same name if they share one. */
  readonly volumes: ReadonlySet<VolumeId>;
  /** The volume that had the name before any deployment, and its origin. */
  readonly original: VolumeId;
  readonly origin: VolumeOrigin;
}

export function originOf(mode: VolumeMode | undefined): VolumeOrigin {
  return (mode?.features.origin as VolumeOrigin | undefined) ?? {};
}

/** Returns the purpose that the mode gives the volume with this name, or null if its stored purpose applies. */
export function purposeByMode(name: string, mode: VolumeMode | undefined): Purpose | null {
  const member = deploymentOf(mode);
  // During a switch the roles and the names change at different times, and the live name stays the user's.
  if (member !== null && member.name !== name) return 'standby';
  return originOf(mode).keeps === undefined ? null : 'keeper';
}

/** Returns the first mode of a volume. */
export function modeWithOrigin(
  { random }: Pick<ComputeContext, 'random'>,
  origin: VolumeOrigin,
  notes: FirstNotes = {},
): VolumeMode {
  return { ...DEFAULT_MODE, id: random.id(MODE_ID_CHARS), features: { origin, ...notes } };
}

/** The volume may have been dropped, because its mode stays while another one names it (forget/referenced.ts). */
export async function readNameLineage(
  { readMode }: Pick<ComputeContext, 'readMode'>,
  volume: VolumeId,
): Promise<NameLineage> {
  const mode = await readMode?.(volume);
  const switched = namingOf(mode)?.switches.flatMap(({ from, to }) => [from, to]) ?? [];
  const [original = volume] = switched;
  const origin = originOf(original === volume ? mode : await readMode?.(original));
  return { volumes: new Set([volume, ...switched, origin.first ?? original]), original, origin };
}

/** What is stored about where volumes came from. */
export interface StoredOrigins {
  readMode(volume: VolumeId): Promise<VolumeMode>;
  /** Returns the volume that the first run continues from, which may be this one, or null. */
  readParent(volume: VolumeId): Promise<VolumeId | null>;
}

export function originsIn(directory: VolumeDirectory): StoredOrigins {
  return {
    readMode: (volume) => directory.settings.readMode(volume),
    readParent: async (volume) => {
      const record = await directory.records.read(volume);
      return record && parentIn(await readManifest(directory.registers, record));
    },
  };
}

/** Returns the volume that the name's volume was made from, or null if there is none. */
export async function readSource(
  origins: StoredOrigins,
  { original, origin }: NameLineage,
): Promise<VolumeId | null> {
  if (origin.source !== undefined) return origin.source;
  const parent = await origins.readParent(original);
  return parent === original ? null : parent;
}

export async function readAncestry(origins: StoredOrigins, volume: VolumeId): Promise<Ancestry> {
  const firstOf = ({ origin, original }: NameLineage): VolumeId => origin.first ?? original;
  const mode = await origins.readMode(volume);
  const lineage = await readNameLineage(origins, volume);
  const source = await readSource(origins, lineage);
  // Green's backup begins before the switch that makes it the successor of its source.
  if (awaitsSwitch(mode) && lineage.original === volume && source !== null)
    return readAncestry(origins, source);
  const { snapshots: _snapshots, keeps: _keeps, ...kept } = lineage.origin;
  return {
    ...kept,
    first: firstOf(lineage),
    ...(source && { source: firstOf(await readNameLineage(origins, source)) }),
  };
}

/** How a name came to have the pages of another volume, whose deleted rows it must not show. */
export interface CloneOrigin {
  /** The volume that was made as a clone, or restored from one or under another name. A deployment keeps it. */
  readonly clone: VolumeId;
  /** Null if it was restored, or copied from another region. */
  readonly parent: VolumeId | null;
}

/** Returns null unless the volume is a clone, or continues one. With `mode`, it reads registers only after a deployment. */
export async function readCloneOrigin(
  directory: VolumeDirectory,
  manifest: ManifestValue,
  mode?: VolumeMode,
): Promise<CloneOrigin | null> {
  const stored = originsIn(directory);
  const own = mode ?? (await stored.readMode(manifest.volume));
  return cloneOriginOf(manifest.volume, {
    readMode: async (volume) => (volume === manifest.volume ? own : stored.readMode(volume)),
    readParent: async (volume) =>
      volume === manifest.volume ? parentIn(manifest) : stored.readParent(volume),
  });
}

async function cloneOriginOf(volume: VolumeId, origins: StoredOrigins): Promise<CloneOrigin | null> {
  const { original, origin } = await readNameLineage(origins, volume);
  const parent = await origins.readParent(original);
  if (parent === null || parent === original) {
    if (origin.remoteClone !== undefined) return { clone: origin.remoteClone, parent: null };
    const isRestoredClone = origin.source !== undefined && origin.isMasked !== true;
    return isRestoredClone || origin.copyOf !== undefined ? { clone: original, parent: null } : null;
  }
  if (original === volume && awaitsSwitch(await origins.readMode(volume)))
    return cloneOriginOf(parent, origins);
  return { clone: original, parent };
}

function awaitsSwitch(mode: VolumeMode): boolean {
  return deploymentOf(mode) !== null && namingOf(mode)?.periods.length === 0;
}

function parentIn({ runs }: ManifestValue): VolumeId | null {
  return runs[0]?.parent?.volume ?? null;
}
