/**
 * Imports a database file as a new volume, which writes each page once to each of the six disks. For
 * comparison, a smaller file is imported through the log into an existing empty volume. The suite also
 * samples the memory of all processes, which must not depend on the file's size.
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
  /** The CPU time of all processes in the cluster. */
  readonly processorMs: number | null;
  readonly computeBytes: readonly number[];
  /** Memory samples of the largest storage process. */
  readonly storageBytes: readonly number[];
}

export const fill: Suite = {
  name: 'fill',
  run: async (context) => {
    const { own, target } = await ownCluster(context, 'this suite reads the memory use of local processes', {
      isApart: true,
      storageProcesses: DEFAULT_STORAGE_PROCESSES,
    });
    const admin = new AdminDriver(target);
    context.closeLater(() => admin.close());
    const imported = async (volume: string, bytes: number): Promise<Imported> => {
      const path = join(context.scratch, `${volume}.sqlite`);
      context.say(`Writing a file of ${metric(bytes / MB)} MB…`);
      const { rows, sizeBytes } = await writeDatabaseFile(path, TABLE, Math.ceil(bytes / PAGE_BYTES));
      context.say(`Importing it into ${volume}…`);
      const found = await watched(own, () => admin.importFile(volume, path));
      const counted = await countRows({ ...target, volume });
      if (counted !== rows) throw new Error(`${volume} has ${counted} rows, not ${rows}`);
      return { sizeBytes, ...found };
    };
    await admin.json('POST', '/-/volumes', { name: 'through-log' });
    const throughLog = await imported('through-log', THROUGH_LOG_BYTES);
    const filled = await imported('filled', context.isQuick ? QUICK_BYTES : FULL_BYTES);
    context.say('Writing the same file to six bare LevelDBs…');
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
          head: ['into', 'MB', 'MB/s', 'CPU ms per MB', 'compute node, max MiB', 'storage process, max MiB'],
          rows: [
            ['a new volume', ...rowOf(filled)],
            ['an existing empty volume', ...rowOf(throughLog)],
          ],
          note: `Timed from the first byte sent to the end of the response, with all six copies on one disk and one process per zone. Six bare LevelDBs reach ${floor.toFixed(1)} MB/s. Memory excludes mapped files.`,
        },
      ],
      targets: [
        { name: 'import into a new volume', wanted: 20, is: 'at-least', unit: 'MB/s', found: rateOf(filled) },
        ...(['computeBytes', 'storageBytes'] as const).map((which) => ({
          name: `memory of the ${which === 'computeBytes' ? 'compute node' : 'largest storage process'} in the last quarter of the import, relative to the second`,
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
