/**
 * Syncs an embedded replica of the `libsql` package: first a whole volume, while it samples the memory of a
 * newly started compute node, and then a commit of one row.
 */
import { join } from 'node:path';
import { MIB, PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import { startChild } from '../../children/child.ts';
import type { Synced } from './replica.ts';
import type { WsTarget } from '../../drivers/ws.ts';
import { importTable, TABLE } from '../../imported-table.ts';
import { request } from '../../many-volumes.ts';
import { ownCluster } from '../../own-cluster.ts';
import { processMemoryBytes, untilAtRest } from '../../process-io.ts';
import { metric } from '../../report.ts';
import type { Suite } from '../../suite.ts';
import { atMost } from '../../target.ts';

const VOLUME = 'bench-replica';
const MEGABYTES = { quick: 64, full: 1_000 };
const SAMPLE_MS = 20;

export const embeddedReplicas: Suite = {
  name: 'embedded-replicas',
  about: "libSQL's embedded replicas: the first sync of a large volume, and the sync of a one-row commit",
  takes: ['megabytes'],
  run: async (context) => {
    const why = 'this suite reads the memory use of local processes';
    const { own, target: main } = await ownCluster(context, why);
    const target = { ...main, volume: VOLUME };
    const megabytes = context.megabytes ?? MEGABYTES[context.isQuick ? 'quick' : 'full'];
    const { sizeBytes } = await importTable(context, target, megabytes);
    // Memory that the import has left behind would hide some growth.
    await own.restartCompute();
    await request(target, 'SELECT 1');
    await untilAtRest([own.pid('compute')]);

    context.say('Syncing a new replica…');
    const path = join(context.scratch, 'replica.sqlite');
    const memoryMib = (): number => (processMemoryBytes(own.pid('compute')) ?? Number.NaN) / MIB;
    const idleMib = memoryMib();
    let growthMib = 0;
    const timer = setInterval(() => {
      growthMib = Math.max(growthMib, memoryMib() - idleMib);
    }, SAMPLE_MS);
    const first = await sync(path, target).finally(() => clearInterval(timer));
    // A replica does not get the lock-byte page.
    if (first.pages < sizeBytes / PAGE_SIZE_BYTES - 1)
      throw new Error(`only ${first.pages} pages were synced`);
    await request(target, `INSERT INTO ${TABLE}(v) VALUES ('one more row')`);
    const next = await sync(path, target);

    const rowOf = (what: string, { pages, tookMs }: Synced): string[] => [
      what,
      String(pages),
      metric(tookMs),
    ];
    return {
      tables: [
        {
          title: 'Syncing an embedded replica',
          head: ['', 'pages', 'ms'],
          rows: [rowOf(`a new replica of ${megabytes} MB`, first), rowOf('after a one-row commit', next)],
        },
      ],
      targets: [
        atMost('pages that a replica fetches after a one-row commit', 19, 'pages', next.pages),
        atMost(
          `growth of compute node memory while a replica fetches ${megabytes} MB`,
          200,
          'MiB',
          Number.isNaN(growthMib) ? null : growthMib,
        ),
      ],
      results: { first, next, idleMib, growthMib },
    };
  },
};

async function sync(path: string, { httpOrigin, volume, authToken }: WsTarget): Promise<Synced> {
  const child = await startChild<Synced>('features/embedded-replicas/replica', [
    path,
    `${httpOrigin}/${volume}/`,
    authToken ?? '',
  ]);
  await child.stop();
  return child.ready;
}
