/** What all screens show of the cluster: its volumes, and how the chosen one is. Only that one is asked about. */
import { type Pulse, type VolumeNode, admin } from '../api/admin.ts';
import { healthOf } from './health.ts';
import { place } from './place.ts';
import { Store } from './store.ts';

export interface Volumes {
  readonly all: readonly VolumeNode[];
  /** null: they are as listed. */
  readonly error: Error | null;
}

/** null: not asked yet. */
export const volumes = new Store<Volumes | null>(null);

export interface Heartbeat {
  readonly volume: string;
  /** null: the compute node does not answer. */
  readonly pulse: Pulse | null;
  readonly error: Error | null;
}

export const heartbeat = new Store<Heartbeat | null>(null);

/** Of the shown volume; true until the opposite is known. */
export const hasQuorum = new Store(true);

export async function refreshVolumes(): Promise<void> {
  try {
    volumes.set({ all: await admin.tree(), error: null });
  } catch (error) {
    volumes.set({ all: volumes.value?.all ?? [], error: error as Error });
  }
}

export async function takePulse(volume: string): Promise<void> {
  const beat = await admin.pulse(volume).then(
    (pulse): Heartbeat => ({ volume, pulse, error: null }),
    (error: Error): Heartbeat => ({ volume, pulse: null, error }),
  );
  if (volume !== place.value.volume) return;
  heartbeat.set(beat);
  hasQuorum.set(beat.pulse === null || healthOf(beat.pulse).hasQuorum);
}
