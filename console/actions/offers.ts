/**
 * Ties the actions of a notice to one volume. An LSN means another commit once a drop, a reset or a switch has given
 * the name to another volume, so the offer ends then.
 */
import { admin } from '../api/admin.ts';
import { volumes } from '../state/cluster.ts';
import { type Notice, notifyFailure, withdrawActions } from '../state/notices.ts';

export interface KnownVolume {
  readonly name: string;
  /** Null if it is unknown, or if writes go to another region, whose LSNs differ. Nothing is offered then. */
  readonly id: string | null;
}

/** Call it before a write. If the name passes on in between, the offer ends early, but never acts on another volume. */
export async function identify(name: string): Promise<KnownVolume> {
  return { name, id: await idOf(name).catch(() => null) };
}

async function idOf(name: string): Promise<string | null> {
  const found = (await admin.tree(name)).volumes.find((node) => node.name === name);
  return found === undefined || found.readOnlyReason !== undefined ? null : found.volume;
}

/** The volume of the last offer. Only one notice has actions at a time. */
let offered: KnownVolume | null = null;

/** Returns the actions for a notice. Each first checks that the volume still has its name. */
export function offer(volume: KnownVolume, actions: Notice['actions']): Notice['actions'] {
  if (volume.id === null) return [];
  offered = volume;
  const ended = { message: `nothing was done, because ${volume.name} has been dropped or replaced since` };
  return actions.map(({ label, run }) => ({
    label,
    run: () =>
      void isCurrent(volume).then((isSame) => (isSame ? run() : notifyFailure(ended, label)), notifyFailure),
  }));
}

/** Ends the offer if it is not. */
async function isCurrent(volume: KnownVolume): Promise<boolean> {
  const isSame = (await idOf(volume.name)) === volume.id;
  if (!isSame && offered === volume) {
    offered = null;
    withdrawActions();
  }
  return isSame;
}

// The list may be older than the offer, or lack its volume, so it only gives a reason to ask.
volumes.subscribe(() => {
  if (volumes.value === null) offered = null;
  const isListed = volumes.value?.all.some(
    ({ name, volume }) => name === offered?.name && volume === offered.id,
  );
  // After a failure, the next list asks again.
  if (offered !== null && !isListed) isCurrent(offered).catch(() => undefined);
});
