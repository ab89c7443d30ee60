/** Measures a compute node's memory while many volumes compete for the page caches, and after they have closed. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { DEFAULT_STORAGE_PROCESSES } from '../../client/local-cluster/storage-processes.ts';
import { MIB, PAGE_SIZE_BYTES } from '../../src/base/limits.ts';
import { whileRepeating } from '../load.ts';
import { inParallel, request } from '../many-volumes.ts';
import type { SuiteContext, SuiteOutcome } from '../suite.ts';
import { atMost, ratio } from '../target.ts';
import { writeDatabaseFile } from '../workloads/database-file.ts';
import { startTenantCluster } from './tenant-cluster.ts';

const FULL = { volumes: 64, budgetMiB: 192 };
const QUICK = { volumes: 16, budgetMiB: 64 };
const MIB_PER_VOLUME = 25;
const SCANS_AT_ONCE = 2;
/** A query every few seconds keeps each volume open until the measurement ends. */
const IDLE_CLOSE_MS = 20_000;
const KEEP_OPEN_MS = 5_000;
const LOOK_MS = 250;
const AFTER_CLOSING_MS = 60_000;

export async function measureCacheMemory(context: SuiteContext): Promise<SuiteOutcome> {
  const { volumes, budgetMiB } = context.isQuick ? QUICK : FULL;
  const cluster = await startTenantCluster(context, {
    storageProcesses: DEFAULT_STORAGE_PROCESSES,
    computeArgs: [
      `--cache-memory-bytes=${budgetMiB}MiB`,
      `--idle-close-ms=${IDLE_CLOSE_MS}`,
      `--max-open-volumes=${volumes + 1}`,
    ],
  });
  const { own, target, admin } = cluster;
  context.say(`Importing a volume that exceeds the budget, and making ${volumes} clones…`);
  const path = join(context.scratch, 'scanned.sqlite');
  await writeDatabaseFile(path, 't', Math.ceil((1.1 * budgetMiB * MIB) / PAGE_SIZE_BYTES));
  await admin.importFile('scanned', path).finally(() => rmSync(path));
  const names = Array.from({ length: volumes }, (_, i) => `scanned-${i}`);
  for (const name of names) await admin.json('POST', '/-/clones', { source: 'scanned', name });
  await own.restartCompute();
  await sleep(KEEP_OPEN_MS);
  const memoryMiB = (): number => cluster.memoryBytes / MIB;
  const newMiB = memoryMiB();

  const scanned: string[] = [];
  let peakMiB = 0;
  const look = async (): Promise<void> => {
    peakMiB = Math.max(peakMiB, memoryMiB());
    await sleep(LOOK_MS);
  };
  const keepOpen = async (): Promise<void> => {
    for (const volume of scanned) await request({ ...target, volume }, 'SELECT 1');
    await sleep(KEEP_OPEN_MS);
  };
  await whileRepeating([look, keepOpen], () =>
    inParallel(SCANS_AT_ONCE, 0, volumes, async (i) => {
      await request({ ...target, volume: names[i]! }, 'SELECT count(*) FROM t');
      if (scanned.push(names[i]!) % 8 === 0) context.say(`Scanned ${scanned.length} of ${volumes} volumes…`);
    }),
  );
  const engines = async () => (await admin.status()).volumes.flatMap(({ engine }) => engine ?? []);
  const open = await engines();
  if (open.length < volumes) throw new Error(`only ${open.length} of ${volumes} volumes stayed open`);
  const cachedMiB = open.reduce((sum, { pageCache }) => sum + pageCache.bytes, 0) / MIB;

  context.say('Waiting for the volumes to close, and then for a minute…');
  while ((await engines()).length > 0) await sleep(KEEP_OPEN_MS / 5);
  await sleep(AFTER_CLOSING_MS);
  const closedMiB = memoryMiB();
  const figures = { newMiB, peakMiB, cachedMiB, closedMiB };
  const mostMiB = Math.round(budgetMiB + volumes * MIB_PER_VOLUME + newMiB);
  return {
    tables: [
      {
        title: `Memory of the compute node in MiB, with ${budgetMiB} MiB for the caches of ${volumes} volumes`,
        head: ['new process', 'peak', 'cached pages at the end', 'a minute after closing'],
        rows: [Object.values(figures).map((mib) => mib.toFixed(0))],
      },
    ],
    targets: [
      atMost(`memory with ${volumes} volumes that each scan more than the budget`, mostMiB, 'MiB', peakMiB),
      atMost(
        'memory a minute after they have closed, relative to a new process',
        1.5,
        '×',
        ratio(closedMiB, newMiB),
      ),
    ],
    results: { memory: figures },
  };
}
