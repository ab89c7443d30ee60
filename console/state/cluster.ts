/** The cluster state that all screens share: the volume list, and the live status of the current volume. */
import { type LiveStatus, type VolumeNode, admin } from '../api/admin.ts';
import { healthOf } from './health.ts';
import { place } from './place.ts';
import { Store } from './store.ts';

export interface Volumes {
  readonly all: readonly VolumeNode[];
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

export async function refreshVolumes(): Promise<void> {
  try {
    volumes.set({ all: await admin.tree(), error: null });
  } catch (error) {
    volumes.set({ all: volumes.value?.all ?? [], error: error as Error });
  }
}

export async function fetchLiveStatus(volume: string): Promise<void> {
  const beat = await admin.liveStatus(volume).then(
    (liveStatus): Heartbeat => ({ volume, liveStatus, error: null }),
    (error: Error): Heartbeat => ({ volume, liveStatus: null, error }),
  );
  if (volume !== place.value.volume) return;
  heartbeat.set(beat);
  hasQuorum.set(beat.liveStatus === null || healthOf(beat.liveStatus).hasQuorum);
}
