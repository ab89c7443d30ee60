/**
 * A reset drops the volume that had the name, and a dropped volume keeps only what its clones need. So each of its
 * snapshots moves to a *keeper*: a clone at that point, with a snapshot of the same name. The origin (origin.ts) of
 * the name's new volume lists the keepers. A keeper has expired from the start, so it goes when its snapshot does.
 *
 * Invariant: a keeper loses its snapshot only to a request, or once its successor is dropped and the volume that has
 * the name does not list it.
 */
import { TidemarkError } from '../../src/base/errors.ts';
import type { VolumeId } from '../../src/log/lsn.ts';
import { SNAPSHOT_PIN_PREFIX } from '../../src/timeline/resolve-point-in-time.ts';
import type { NamedVolume } from '../cluster/io/directory.ts';
import { readRetention } from '../cluster/io/volume-registers.ts';
import type { ComputeContext } from './context.ts';
import { type KeptSnapshot, originOf, readNameLineage } from './origin.ts';
import { unpin } from './pins/pins.ts';

/** With the suffix, a keeper's name has at most 63 characters. */
const STEM_CHARS = 51;
const KEEPER_NAME = /-kept-\w{6}$/;

/** The error for a snapshot that only its keeper can resolve. */
export class SnapshotIsKept extends TidemarkError {
  readonly keeper: string;

  constructor(name: string, snapshot: string, keeper: string) {
    super('SNAPSHOT_NOT_FOUND', `snapshot '${snapshot}' is from before a reset of '${name}'`, {
      nextStep: `It can be read, exported, compared and cloned. For anything else, use ${keeper}@${snapshot}.`,
    });
    this.keeper = keeper;
  }
}

export function keeperName(name: string, keeper: VolumeId): string {
  return `${name.slice(0, STEM_CHARS)}-kept-${keeper.slice(0, 6)}`;
}

/** Returns the name that a keeper's name was made from, which may be shortened. Other names stay as they are. */
export function withoutKeeperSuffix(name: string): string {
  return name.replace(KEEPER_NAME, '');
}

export function isKeeperNameOf(name: string, other: string): boolean {
  return KEEPER_NAME.test(other) && withoutKeeperSuffix(other) === name.slice(0, STEM_CHARS);
}

/** Returns the snapshots from before the name's resets that have not been dropped. */
export async function keptSnapshots(
  context: Pick<ComputeContext, 'directory' | 'readMode'>,
  named: NamedVolume,
): Promise<KeptSnapshot[]> {
  if (named.move === undefined) return [];
  const kept: KeptSnapshot[] = [];
  for (const snapshot of (await readNameLineage(context, named.volume)).origin.snapshots ?? []) {
    const keeper = await context.directory.records.read(snapshot.keeper);
    const pins = keeper === null ? [] : (await readRetention(context.directory.registers, keeper)).pins;
    if (pins.some(({ name }) => name === SNAPSHOT_PIN_PREFIX + snapshot.name)) kept.push(snapshot);
  }
  return kept;
}

/** Rejects with SnapshotIsKept if a keeper has the snapshot. */
export async function refuseKeptSnapshot(
  context: ComputeContext,
  named: NamedVolume,
  snapshot: string,
): Promise<void> {
  const kept = (await keptSnapshots(context, named)).find(({ name }) => name === snapshot);
  if (kept !== undefined) throw new SnapshotIsKept(named.name, snapshot, keeperName(named.name, kept.keeper));
}

/** Drops the snapshot of a keeper whose name was dropped or whose reset did not finish. Ignores other volumes. */
export async function releaseIfAbandoned(context: ComputeContext, keeper: NamedVolume): Promise<void> {
  if (!KEEPER_NAME.test(keeper.name)) return;
  const { directory, readMode } = context;
  const { keeps } = originOf(await readMode?.(keeper.volume));
  if (keeps === undefined) return;
  const successor = await directory.records.read(keeps.successor);
  if (successor !== null && !(await readRetention(directory.registers, successor)).dropped) return;
  const current = await directory.lookup(keeps.name);
  const listed = current === null ? [] : (await readNameLineage(context, current.volume)).origin.snapshots;
  if (listed?.some((snapshot) => snapshot.keeper === keeper.volume)) return;
  await unpin(directory.registers, keeper, SNAPSHOT_PIN_PREFIX + keeps.snapshot);
}
