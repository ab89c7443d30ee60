/**
 * A database file becomes a new volume, whose pages are written once to each of the six disks; and, for
 * comparison, a smaller one goes into an empty volume that is there, through the log. Memory of all processes
 * is looked at meanwhile: it must not depend on the size of the file.
 */
import { join } from 'node:path';
import { DEFAULT_STORAGE_PROCESSES } from '../../client/local-cluster/storage-processes.ts';
import { MIB } from '../../src/base/limits.ts';
import { median } from '../contest.ts';
import { AdminDriver } from '../drivers/admin.ts';
import { WsConnection, type WsTarget } from '../drivers/ws.ts';
import { fillBareStores } from '../floor/level-floor.ts';
import { ownCluster } from '../own-cluster.ts';
import { processHeapBytes, cpuTimeMs } from '../process-io.ts';
import { metric } from '../report.ts';
import type { OwnCluster, Suite } from '../suite.ts';
import { ratio } from '../target.ts';
import { writeDatabaseFile } from '../workloads/database-file.ts';

const TABLE = 'bench_fill';
const MB = 1e6;
const FULL_BYTES = 1_000 * MB;
const QUICK_BYTES = 250 * MB;
const THROUGH_LOG_BYTES = 25 * MB;
const PAGE_BYTES = 4_096;
const SAMPLE_PAUSE_MS = 250;

interface Imported {
  readonly sizeBytes: number;
  readonly tookMs: number;
  /** Of all processes of the cluster. */
  readonly processorMs: number | null;
  readonly computeBytes: readonly number[];
  /** Of the largest process with storage nodes. */
  readonly storageBytes: readonly number[];
}

export const fill: Suite = {
  name: 'fill',
  about: 'a database file into a new volume, six disks’ worth of writes on one; and through the log',
  run: async (context) => {
    const { own, target } = await ownCluster(context, 'memory is read of processes of this machine', {
      isApart: true,
      storageProcesses: DEFAULT_STORAGE_PROCESSES,
    });
    const admin = new AdminDriver(target);
    context.closeLater(() => admin.close());
    const imported = async (volume: string, bytes: number): Promise<Imported> => {
      const path = join(context.scratch, `${volume}.sqlite`);
      context.say(`writing a file of ${metric(bytes / MB)} MB…`);
      const { rows, sizeBytes } = await writeDatabaseFile(path, TABLE, Math.ceil(bytes / PAGE_BYTES));
      context.say(`importing it into ${volume}…`);
      const found = await watched(own, () => admin.importFile(volume, path));
      const counted = await countRows({ ...target, volume });
      if (counted !== rows) throw new Error(`${volume} has ${counted} rows, not ${rows}`);
      return { sizeBytes, ...found };
    };
    await admin.json('POST', '/-/volumes', { name: 'through-log' });
    const throughLog = await imported('through-log', THROUGH_LOG_BYTES);
    const filled = await imported('filled', context.isQuick ? QUICK_BYTES : FULL_BYTES);
    context.say('the same into six bare LevelDBs…');
    const floorMs = await fillBareStores(
      join(context.scratch, 'filled.sqlite'),
      join(context.scratch, 'bare'),
    );
    const floor = rateOf({ ...filled, tookMs: floorMs });
    const growth = (samples: readonly number[]): number | null =>
      ratio(
        median(samples.slice(-samples.length / 4)),
        median(samples.slice(samples.length / 4, samples.length / 2)),
      );
    return {
      tables: [
        {
          title: 'Importing a database file',
          head: [
            'into',
            'MB',
            'MB/s',
            'processor ms per MB',
            'compute node, MiB at most',
            'storage process, MiB at most',
          ],
          rows: [
            ['a new volume', ...rowOf(filled)],
            ['an empty volume that is there', ...rowOf(throughLog)],
          ],
          note: `From the first byte sent to the last answer; all six copies on one disk, a process for each zone. Six bare LevelDBs take ${floor.toFixed(1)} MB/s. Memory is without mapped files.`,
        },
      ],
      targets: [
        { name: 'import into a new volume', wanted: 20, is: 'at-least', unit: 'MB/s', found: rateOf(filled) },
        ...(['computeBytes', 'storageBytes'] as const).map((which) => ({
          name: `memory of the ${which === 'computeBytes' ? 'compute node' : 'largest storage process'} in the last quarter of that, to the second`,
          wanted: 1.25,
          is: 'at-most' as const,
          unit: '×',
          found: context.isQuick ? null : growth(filled[which]),
        })),
      ],
      results: { filled, throughLog, floorMs },
    };
  },
};

async function watched(own: OwnCluster, act: () => Promise<void>): Promise<Omit<Imported, 'sizeBytes'>> {
  const pids = [own.pid('compute'), ...own.storagePids];
  const computeBytes: number[] = [];
  const storageBytes: number[] = [];
  const sample = (): void => {
    computeBytes.push(processHeapBytes(own.pid('compute')) ?? Number.NaN);
    storageBytes.push(Math.max(...own.storagePids.map((pid) => processHeapBytes(pid) ?? Number.NaN)));
  };
  const timer = setInterval(sample, SAMPLE_PAUSE_MS);
  const beforeMs = cpuTimeMs(pids);
  const startedMs = performance.now();
  try {
    await act();
  } finally {
    clearInterval(timer);
  }
  const tookMs = performance.now() - startedMs;
  sample();
  const afterMs = cpuTimeMs(pids);
  const processorMs = beforeMs === null || afterMs === null ? null : afterMs - beforeMs;
  return { tookMs, processorMs, computeBytes, storageBytes };
}

async function countRows(target: WsTarget): Promise<number> {
  const client = await WsConnection.open(target);
  try {
    return Number((await client.execute(`SELECT count(*) FROM ${TABLE}`))[0]?.[0]?.value);
  } finally {
    client.close();
  }
}

function rateOf({ sizeBytes, tookMs }: Imported): number {
  return sizeBytes / MB / (tookMs / 1_000);
}

function rowOf(imported: Imported): readonly string[] {
  const { sizeBytes, processorMs, computeBytes, storageBytes } = imported;
  const most = (samples: readonly number[]): string => (Math.max(...samples) / MIB).toFixed(0);
  return [
    (sizeBytes / MB).toFixed(0),
    rateOf(imported).toFixed(1),
    processorMs === null ? '–' : (processorMs / (sizeBytes / MB)).toFixed(1),
    most(computeBytes),
    most(storageBytes),
  ];
}
