/** Notices when the operator drops the snapshots of a tail (rejoin.ts), so that the status stops listing them. */
import { SNAPSHOT_PIN_PREFIX } from '../../src/timeline/resolve-point-in-time.ts';
import { namedOf, readRetention } from '../cluster/io/volume-registers.ts';
import type { RegionLink } from './link/link.ts';

export async function checkTail(link: RegionLink): Promise<void> {
  const { tail, phase, stale } = link.state;
  // A rejoining region records the names before it creates the snapshots.
  if (tail === null || (phase === 'demoted' && stale === null)) return;
  const { pins } = await readRetention(link.context.directory.registers, namedOf(link.log));
  const find = (snapshot: string) => pins.find(({ name }) => name === SNAPSHOT_PIN_PREFIX + snapshot);
  link.isForkDropped ||= find(tail.base) === undefined;
  if (find(tail.snapshot)?.point.lsn !== tail.lsn) await link.update(() => ({ tail: null }));
}
