/** Notices when the operator drops the snapshots of a tail (rejoin.ts), so that the status stops listing them. */
import { SNAPSHOT_PIN_PREFIX } from '../../../src/timeline/resolve-point-in-time.ts';
import { namedOf, readRetention } from '../../cluster/io/volume-registers.ts';
import type { RegionLink } from './link/link.ts';

export async function checkTails(link: RegionLink): Promise<void> {
  const { tails, phase, stale } = link.state;
  // A rejoining region records the names before it creates the snapshots.
  if (tails.length === 0 || (phase === 'demoted' && stale === null)) return;
  const { pins } = await readRetention(link.context.directory.registers, namedOf(link.log));
  const find = (snapshot: string) => pins.find(({ name }) => name === SNAPSHOT_PIN_PREFIX + snapshot);
  for (const { base } of tails) if (find(base) === undefined) link.droppedForks.add(base);
  const kept = tails.filter(({ snapshot, lsn }) => find(snapshot)?.point.lsn === lsn);
  if (kept.length < tails.length) await link.update(() => ({ tails: kept }));
}
