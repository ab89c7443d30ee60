/**
 * Syncs an embedded replica of the `libsql` package: first a whole volume, while it samples the memory of a
 * newly started compute node, and then a commit of one row.
 */
import { join } from 'node:path';
import { TidemarkError } from '../../src/base/errors.ts';
import { MIB, PAGE_SIZE_BYTES } from '../../src/base/limits.ts';
import { startChild } from '../children/child.ts';
import type { Synced } from '../children/replica.ts';
import { AdminDriver } from '../drivers/admin.ts';
import { WsConnection, type WsTarget } from '../drivers/ws.ts';
import { installAdvice, isInstalled } from '../optional-package.ts';
import { ownCluster } from '../own-cluster.ts';
import { processMemoryBytes, untilAtRest } from '../process-io.ts';
import { metric } from '../report.ts';
import type { Suite } from '../suite.ts';
import { writeDatabaseFile } from '../workloads/database-file.ts';

const VOLUME = 'bench-replica';
const TABLE = 'bench_replica';
const FULL_MIB = 1_024;
const QUICK_MIB = 64;
const SAMPLE_MS = 20;

export const replica: Suite = {
  name: 'replica',
  run: async (context) => {
    if (!isInstalled('libsql')) {
      const nextStep = installAdvice('libsql');
      throw new TidemarkError('UNSUPPORTED', 'this suite needs the `libsql` package', { nextStep });
    }
    const why = 'this suite reads the memory use of local processes';
    const { own, target: main } = await ownCluster(context, why, { isApart: true });
    const target = { ...main, volume: VOLUME };
    const sizeMib = context.isQuick ? QUICK_MIB : FULL_MIB;
    const file = join(context.scratch, 'source.sqlite');
    context.say(`Importing a file of ${sizeMib} MiB…`);
    const { sizeBytes } = await writeDatabaseFile(file, TABLE, (sizeMib * MIB) / PAGE_SIZE_BYTES);
    const admin = new AdminDriver(main);
    context.closeLater(() => admin.close());
    await admin.importFile(VOLUME, file);
    // Memory that the import has left behind would hide some growth.
    await own.restartCompute();
    await execute(target, 'SELECT 1');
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
    await execute(target, `INSERT INTO ${TABLE}(v) VALUES ('one more row')`);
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
          rows: [rowOf(`a new replica of ${sizeMib} MiB`, first), rowOf('after a one-row commit', next)],
        },
      ],
      targets: [
        {
          name: 'pages that a replica fetches after a one-row commit',
          wanted: 19,
          is: 'at-most',
          unit: 'pages',
          found: next.pages,
        },
        {
          name: `growth of compute node memory while a replica fetches ${sizeMib} MiB`,
          wanted: 200,
          is: 'at-most',
          unit: 'MiB',
          found: Number.isNaN(growthMib) ? null : growthMib,
        },
      ],
      results: { first, next, idleMib, growthMib },
    };
  },
};

async function sync(path: string, { httpOrigin, volume, authToken }: WsTarget): Promise<Synced> {
  const child = await startChild<Synced>('children/replica', [
    path,
    `${httpOrigin}/${volume}/`,
    authToken ?? '',
  ]);
  await child.stop();
  return child.ready;
}

async function execute(target: WsTarget, sql: string): Promise<void> {
  const connection = await WsConnection.open(target);
  await connection.execute(sql).finally(() => connection.close());
}
