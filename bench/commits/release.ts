/**
 * Compares one volume's throughput and failover time with those of the release that --beside names, in alternating
 * turns. Without that flag, it compares this release with itself, which shows the machine's noise.
 */
import { primaryOf, timeKill, untilBothRespond } from '../compute-pair.ts';
import { request } from '../many-volumes.ts';
import { measurePairs, mediansOfPairs } from '../pairs.ts';
import { untilAtRest } from '../process-io.ts';
import { compareReleases, THIS_RELEASE } from '../releases.ts';
import type { SuiteContext, SuiteOutcome } from '../suite.ts';
import { atMost } from '../target.ts';
import { type TenantCluster, withTenantCluster } from '../tenants/tenant-cluster.ts';

const KILLS_PER_ROUND = 3;
const WRITE = 'INSERT INTO notes DEFAULT VALUES';

export async function measureRelease(context: SuiteContext): Promise<SuiteOutcome> {
  const other = context.beside ?? THIS_RELEASE;
  const { table, targets, results } = await compareReleases(context, other);
  context.found({ tables: [table], targets, results: { rates: results } });
  context.say('Killing the primary of each release in turns…');
  const turns = { warmUpPairs: 1, pairs: KILLS_PER_ROUND * context.load.rounds };
  const pauses = await withTenantCluster(context, { computeNodes: 2, release: other }, (off) =>
    withTenantCluster(context, { computeNodes: 2 }, (on) => measurePairs({ off, on }, timeFailover, turns)),
  );
  const { on, off, share } = mediansOfPairs(pauses);
  return {
    tables: [
      {
        title: 'Milliseconds from the kill of a primary to a commit at the other compute node',
        head: ['this release', other],
        rows: [[on.toFixed(0), off.toFixed(0)]],
      },
    ],
    targets: [atMost(`failover time, relative to ${other}`, 1.03, '×', share)],
    results: { pauses },
  };
}

async function timeFailover({ own, target }: TenantCluster): Promise<number> {
  await request(target, 'CREATE TABLE IF NOT EXISTS notes (id INTEGER PRIMARY KEY)');
  const at = await primaryOf(own, target);
  const survivor = { ...target, httpOrigin: own.computeUrls[1 - at]! };
  await request(survivor, WRITE);
  const pauseMs = await timeKill(own, at, () => request(survivor, WRITE));
  await untilBothRespond(own);
  await untilAtRest(own.computePids);
  return pauseMs;
}
