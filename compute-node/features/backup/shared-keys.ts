/** The wrapped data keys are the only objects that clusters share, so a drill must neither add the first nor delete production's. */
import { clusterOfLineage } from '../../../src/backup/lineage.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import type { Archive } from './archive/archive.ts';
import { clustersWithClocks, readClock } from './archive/clock-objects.ts';
import { clustersWithFootprints } from './archive/footprints.ts';

/** A running cluster of any release stores a clock reading every hour. */
const SILENCE_MICROS = 2 * 3_600_000_000;

/** Rejects with IN_USE if another cluster has used the store. A first data key would stop that cluster's uploads. */
export async function refuseFirstKeyAmongOthers(archive: Archive, ownCluster: string): Promise<void> {
  const { url } = archive.store;
  const clusters = [...(await clustersWithFootprints(archive)), ...(await clustersWithClocks(archive))];
  const other = clusters.find((id) => clusterOfLineage(id) !== ownCluster);
  if (other === undefined) return;
  throw new TidemarkError(
    'IN_USE',
    `cluster ${other} backs up to ${url} without encryption, and this cluster's master key would stop its uploads`,
    {
      nextStep: `Give this cluster another --backup; a restore can still read that store. If the other cluster is gone for good, start once with --override-protection backup --backup ${url}.`,
    },
  );
}

/** Rejects with IN_USE if an older cluster or a copy runs beside this one, and encrypts under one of the `retired` master keys. */
export async function refuseKeysOfOthers(
  archive: Archive,
  ownCluster: string,
  retired: readonly string[],
  nowMicros: number,
): Promise<void> {
  const begunAtMicros = (await readClock(archive, ownCluster)).readings[0]?.wallMicros ?? nowMicros;
  for (const clusterId of await clustersWithClocks(archive)) {
    const { readings, dataKey } = await readClock(archive, clusterId);
    const master = retired.find((id) => dataKey?.startsWith(id));
    const isOlder = (readings[0]?.wallMicros ?? begunAtMicros) < begunAtMicros;
    const lastMicros = readings.at(-1)?.wallMicros ?? 0;
    const isRunning = lastMicros > Math.max(begunAtMicros, nowMicros - SILENCE_MICROS);
    // Either of two lineages may be the original, and it may have been stopped only for a while.
    const isRelated =
      clusterId !== ownCluster && clusterOfLineage(clusterId) === clusterOfLineage(ownCluster);
    const isNeeded = isRelated ? lastMicros > nowMicros - SILENCE_MICROS : isOlder && isRunning;
    if (master === undefined || !isNeeded) continue;
    throw new TidemarkError(
      'IN_USE',
      `cluster ${clusterId} also backs up to ${archive.store.url}, and still uses master key ${master}`,
      { nextStep: 'Give that cluster the new key too. If it has stopped for good, retry in two hours.' },
    );
  }
}
