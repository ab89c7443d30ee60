/** The cluster state that all screens share: the volume list, and the live status of the current volume. */
import { isVolumePattern } from '../../src/access/roles.ts';
import { type LiveStatus, type VolumeNode, admin } from '../api/admin.ts';
import { healthOf } from './health.ts';
import { place } from './place.ts';
import { reloadData } from './revision.ts';
import { Store } from './store.ts';

export interface Volumes {
  /** The first page of volumes, and the current one with its ancestors. volume-search.ts finds the others. */
  readonly all: readonly VolumeNode[];
  readonly total: number;
  readonly isPartial: boolean;
  /** The error of the last refresh, or null if the list is current. */
  readonly error: Error | null;
}

/** The volume list, or null until it is first loaded. */
export const volumes = new Store<Volumes | null>(null);

export interface Heartbeat {
  readonly volume: string;
  /** The live status, or null if the request failed. */
  readonly liveStatus: LiveStatus | null;
  readonly error: Error | null;
}

export const heartbeat = new Store<Heartbeat | null>(null);

/** True unless the current volume is known to have no quorum. */
export const hasQuorum = new Store(true);

/** Returns why clients cannot write to the volume, as in "follows 'main' in a deployment", or null if they can. */
export function readOnlyReasonOf(volume: string): string | null {
  return volumes.value?.all.find(({ name }) => name === volume)?.readOnlyReason ?? null;
}

export function distinct(nodes: readonly VolumeNode[]): readonly VolumeNode[] {
  return [...new Map(nodes.map((node) => [node.name, node])).values()];
}

/** Each ancestor beyond the first page takes a request. */
const MAX_LINEAGE = 4;

/** Counts the refreshes, so that a slow response never replaces a newer one. */
let [lastBegun, lastShown] = [0, 0];

export async function refreshVolumes(): Promise<void> {
  const own = ++lastBegun;
  const show = (list: Volumes): void => {
    if (own < lastShown) return;
    lastShown = own;
    volumes.set(list);
  };
  try {
    const { volumes: first, next, total = first.length } = await admin.tree();
    const isPartial = next != null;
    const { volume } = place.value;
    const lineage = isPartial ? await lineageOf(volume, first) : [];
    if (volume !== place.value.volume) return await refreshVolumes();
    show({ all: distinct([...first, ...lineage]), total, isPartial, error: null });
  } catch (error) {
    show({ all: [], total: 0, isPartial: false, ...volumes.value, error: error as Error });
  }
}

async function lineageOf(volume: string, known: readonly VolumeNode[]): Promise<readonly VolumeNode[]> {
  const lineage: VolumeNode[] = [];
  let name: string | null | undefined = volume;
  const isWanted = (node: VolumeNode): boolean => node.name === name;
  while (isVolumePattern(name) && lineage.length < MAX_LINEAGE) {
    const node: VolumeNode | undefined =
      known.find(isWanted) ?? (await admin.tree(name)).volumes.find(isWanted);
    if (node !== undefined) lineage.push(node);
    name = node?.parent?.name;
  }
  return lineage;
}

export async function fetchLiveStatus(volume: string): Promise<void> {
  const beat = await admin.liveStatus(volume).then(
    (liveStatus): Heartbeat => ({ volume, liveStatus, error: null }),
    (error: Error): Heartbeat => ({ volume, liveStatus: null, error }),
  );
  if (volume !== place.value.volume) return;
  const before = heartbeat.value;
  heartbeat.set(beat);
  hasQuorum.set(beat.liveStatus === null || healthOf(beat.liveStatus).hasQuorum);
  if (before?.volume !== volume || isReadable(before) === isReadable(beat)) return;
  // What could not be read during an outage is read again, and the list follows a drop by another client.
  if (isReadable(beat)) reloadData();
  void refreshVolumes();
}

function isReadable({ liveStatus }: Heartbeat): boolean {
  return liveStatus !== null && liveStatus.isMissing !== true && healthOf(liveStatus).hasQuorum;
}
