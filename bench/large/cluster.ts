/** Starts the cluster of the suites `large` and `drills`. It has two compute nodes, and a process per storage node. */
import { PAGE_SIZE_BYTES } from '../../src/base/limits.ts';
import { DEFAULT_JOURNAL_BYTES } from '../../storage-node/adapters/journal.ts';
import { ownCluster } from '../own-cluster.ts';
import type { SuiteContext } from '../suite.ts';

const LEAST_PGS = 3;

/** A volume of `leastBytes` gets three protection groups. */
export function largeCluster(
  context: SuiteContext,
  leastBytes: number,
  env: Readonly<Record<string, string>>,
): ReturnType<typeof ownCluster> {
  const pgPages = Math.floor(leastBytes / PAGE_SIZE_BYTES / LEAST_PGS);
  return ownCluster(context, 'this suite cannot kill the processes of a cluster at --url', {
    isApart: true,
    computeNodes: 2,
    computeArgs: [`--pg-pages=${pgPages}`, `--temp-dir=${context.scratch}`, '--page-cache-bytes=256MiB'],
    // A local cluster's small journals would be flushed before the log store's write buffer is full.
    env: { TIDEMARK_JOURNAL_BYTES: String(DEFAULT_JOURNAL_BYTES), ...env },
  });
}
