/**
 * Checks that the cluster converges after the faults: every segment of every PG has all records, none is in
 * quarantine, and the pages of all six copies equal a plain replay byte for byte.
 */
import { Buffer } from 'node:buffer';
import { nodeImages } from '../../../src/adapters/snappy.ts';
import type { VolumeId } from '../../../src/log/lsn.ts';
import { NO_LSN, pgOfPage } from '../../../src/log/lsn.ts';
import type { ReadPagesReply } from '../../../src/messages/pages.ts';
import type { StorageNodeCore } from '../../../storage-node/core/node.ts';
import { headRun } from '../../../src/timeline/visibility.ts';
import type { SimCluster } from '../cluster/cluster.ts';
import { primaryAmong } from '../cluster/compute-node.ts';
import { readPointAt } from '../../../compute-node/log/read-point.ts';
import type { World } from '../world/world.ts';

const LOOK_EVERY_MS = 100;

export function checkConvergence(world: World, cluster: SimCluster, limitMs: number): void {
  let lag: string | null = 'not looked at';
  const opening = new Set<string>();
  for (
    let atMs = world.nowMs;
    lag !== null && atMs < limitMs && world.violation === null;
    atMs += LOOK_EVERY_MS
  ) {
    world.run(atMs);
    resumeChanges(world, cluster, opening);
    lag = whatLags(cluster);
  }
  if (world.violation !== null) return;
  if (lag !== null) {
    world.violate('liveness', `not converged: ${lag}`);
    return;
  }
  comparePages(world, cluster, limitMs);
  for (const node of cluster.nodes) node.checkExtents();
}

/** Only a primary completes a membership change, so this opens such a volume, as the operator's command does. */
function resumeChanges(world: World, cluster: SimCluster, opening: Set<string>): void {
  for (const workload of cluster.workloads) {
    const { name, volume } = workload;
    const pgs = volume === null ? [] : (cluster.oracle.manifestOf(volume)?.pgs ?? []);
    if (pgs.every(({ proposed }) => proposed === null)) continue;
    if (opening.has(name) || primaryAmong(cluster.computes, name) !== null) continue;
    opening.add(name);
    world.after(0, null, 'resume a change', () => {
      workload.until('look').then(
        () => opening.delete(name),
        (error: unknown) => world.fail('resuming a change', error),
      );
    });
  }
}

/** Describes what has not converged yet, or returns null if everything has. */
function whatLags(cluster: SimCluster): string | null {
  for (const volume of volumesOf(cluster)) {
    const manifest = cluster.oracle.manifestOf(volume);
    if (manifest === null) continue;
    // A takeover may have been abandoned after its installs. The segments then know its run, although no
    // writer ever reported it.
    const vdl = Math.max(cluster.oracle.vdlOf(volume), headRun(manifest.runs).firstLsn - 1);
    for (const { computeId, replicas } of cluster.computes) {
      for (const { volume: log } of replicas)
        if (log.volume === volume && log.vdl !== vdl)
          return `${computeId} replicates ${log.name} at ${log.vdl} of ${vdl}`;
    }
    for (const { pg, members, proposed } of manifest.pgs) {
      if (proposed !== null) return `${volume}/${pg}: a membership change is in progress`;
      const scls = new Set<number>();
      for (const member of members) {
        const core = cluster.node(member).core;
        const segment = core?.segments.get(volume, pg);
        const name = `${member} ${volume}/${pg}`;
        if (core === null || !core.isReady) return `${member} is not ready`;
        if (!core.isIntact) return `${member} is not repaired yet${suspicionsOf(core)}`;
        if (segment == null) return `${name} has no segment`;
        if (segment.quarantine !== null) return `${name} is in quarantine: ${segment.quarantine.kind}`;
        if (segment.vdl !== vdl) return `${name} knows VDL ${segment.vdl} of ${vdl}`;
        if (segment.scl < segment.tail) return `${name} has SCL ${segment.scl} of ${segment.tail}`;
        if (segment.held.hasGap) return `${name} holds records beyond a gap`;
        scls.add(segment.scl);
      }
      if (scls.size > 1) return `${volume}/${pg} has SCLs ${[...scls].join(', ')}`;
    }
  }
  return null;
}

function suspicionsOf({ segments }: StorageNodeCore): string {
  const doubtful = [...segments.all()].filter(({ quarantine }) => quarantine !== null);
  return doubtful.map(({ name, quarantine }) => `: ${name} ${quarantine?.kind}`).join('');
}

function comparePages(world: World, cluster: SimCluster, limitMs: number): void {
  let waiting = 0;
  let lastRefusal = '';
  for (const volume of volumesOf(cluster)) {
    const manifest = cluster.oracle.manifestOf(volume);
    if (manifest === null) continue;
    const point = readPointAt(manifest, cluster.oracle.vdlOf(volume));
    if (point === null) continue;
    for (const expected of cluster.oracle.pagesAtVdl(volume)) {
      const pg = pgOfPage(expected.page, manifest.pgPages);
      for (const member of manifest.pgs[pg]?.members ?? []) {
        waiting += 1;
        const body = {
          requestId: waiting,
          clusterId: cluster.node(member).core?.clusterId ?? '',
          volume,
          pg,
          run: point.run,
          lsn: point.lsn,
          requiredScl: NO_LSN,
          pages: [expected.page],
        };
        const request = (): void =>
          cluster.node(member).process.later(0, 'compare', () =>
            cluster.node(member).server?.receive({ method: 'readPages', body }, ({ body: reply }) => {
              const { refusal, pages } = reply as ReadPagesReply;
              const [page] = pages;
              if (refusal !== null) {
                const isMember = cluster.oracle.manifestOf(volume)?.pgs[pg]?.members.includes(member);
                if (isMember !== true) {
                  // The node has left the PG in the meantime.
                  waiting -= 1;
                  return;
                }
                lastRefusal = `${member} ${volume}/${pg}: ${refusal.code}: ${refusal.message}`;
                // This read found damage that had gone undetected. Retry while the node repairs it.
                world.after(LOOK_EVERY_MS, null, 'compare', request);
                return;
              }
              waiting -= 1;
              if (
                page?.lsn !== expected.lsn ||
                Buffer.compare(nodeImages.unpack(page.data), expected.data) !== 0
              )
                world.violate(
                  'divergence',
                  `${member} differs from the replay in page ${expected.page} of ${volume}`,
                );
            }),
          );
        request();
      }
    }
  }
  if (!world.run(limitMs, () => waiting === 0))
    world.violate('liveness', `${waiting} copies of pages could not be read: ${lastRefusal}`);
}

function volumesOf(cluster: SimCluster): Set<VolumeId> {
  const volumes = new Set<VolumeId>();
  for (const { volume, isDropped } of cluster.everyWorkload)
    if (volume !== null && !isDropped) volumes.add(volume);
  return volumes;
}
