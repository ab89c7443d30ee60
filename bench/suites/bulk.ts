/**
 * Takes one large volume from its import to its export, and measures the time, CPU time, memory and disk space of each
 * step. --cases chooses among the steps after the import. Each storage node has its own process, and the compute node
 * has no cache file, which would keep reads from the storage nodes.
 */
import { rmSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import { freeSpaceOf, requireFreeSpace } from '../../src/adapters/free-space.ts';
import { MIB } from '../../src/base/limits.ts';
import { DEFAULT_JOURNAL_BYTES } from '../../storage-node/adapters/journal.ts';
import { type Cost, CostMeter, cpuMsOf } from '../bulk/cost-meter.ts';
import { blocksBytes } from '../bulk/disk-space.ts';
import { untilRefilled, wipeLastNode } from '../bulk/refill.ts';
import { SCAN, type Source, UPDATE_STEP, writeSource } from '../bulk/source-file.ts';
import { chooseByName } from '../cases.ts';
import type { AdminDriver } from '../drivers/admin.ts';
import type { WsTarget } from '../drivers/ws.ts';
import { MB } from '../imported-table.ts';
import { request } from '../many-volumes.ts';
import { ownCluster } from '../own-cluster.ts';
import { openPlain, valueIn } from '../plain-sqlite.ts';
import { metric } from '../report.ts';
import type { OwnCluster, Suite } from '../suite.ts';

const VOLUME = 'stored';
const MEGABYTES = { quick: 100, full: 1_000 };
/**
 * A step that writes the whole volume needs this many times its size on disk: a temporary copy on the compute node,
 * and six compressed ones. The source file is gone before the first of those is written.
 */
const DISK_FACTOR = 3;
const INSERT_ROWS = 1_000;
const HEAD = ['', 'seconds', 'CPU ms per MB', 'compute, MiB', 'storage, MiB', 'disk per node, MB'];

interface Bulk {
  readonly own: OwnCluster;
  readonly admin: AdminDriver;
  readonly target: WsTarget;
  readonly source: Source;
  readonly meter: CostMeter;
}

interface Step {
  readonly name: string;
  readonly writesAll?: boolean;
  /** Returns the step's cost, or the costs of its parts by their names. */
  measure(bulk: Bulk): Promise<Cost | Map<string, Cost>>;
}

const STEPS: readonly Step[] = [
  {
    name: 'import',
    writesAll: true,
    // Plain SQLite may still have the file open, so only truncating it frees its space.
    measure: ({ meter, admin, source: { path } }) =>
      meter.measure(() => admin.importFile(VOLUME, path, () => truncateSync(path))),
  },
  { name: 'history', measure: measureHistory },
  {
    name: 'restart',
    measure: ({ meter, own, target, source }) =>
      meter.measure(async () => {
        await own.restart();
        await expect(target, source.sample, source.before);
      }),
  },
  {
    name: 'scan',
    measure: ({ meter, target, source }) => meter.measure(() => expect(target, SCAN, source.scanned), 1),
  },
  {
    name: 'refill',
    measure: async ({ meter, own }) => {
      const wiped = await wipeLastNode(own);
      return meter.measure(() => untilRefilled(wiped));
    },
  },
  {
    name: 'rewrite',
    writesAll: true,
    measure: async ({ meter, target, source }) => {
      const cost = await meter.measure(() =>
        request(target, 'UPDATE event SET code = lower(code), note = upper(note)'),
      );
      await expect(target, "SELECT count(*) FROM event WHERE note GLOB 'N*'", String(source.rows));
      return cost;
    },
  },
  { name: 'index', writesAll: true, measure: statement('CREATE INDEX event_code ON event (code)') },
  { name: 'vacuum', writesAll: true, measure: statement('VACUUM') },
  { name: 'export', writesAll: true, measure: measureExport },
  { name: 'inserts', writesAll: true, measure: measureInserts },
];

export const bulk: Suite = {
  name: 'bulk',
  about: `a volume of 1 GB through these cases: ${STEPS.map(({ name }) => name).join(', ')}`,
  takes: ['cases', 'megabytes'],
  run: async (context) => {
    const { scratch, say } = context;
    const steps = chooseByName(STEPS, context.cases && ['import', ...context.cases]);
    const bytes = (context.megabytes ?? MEGABYTES[context.isQuick ? 'quick' : 'full']) * MB;
    const wholeWrites = steps.filter(({ writesAll }) => writesAll).length;
    requireFreeSpace(await freeSpaceOf(scratch)(), bytes * wholeWrites * DISK_FACTOR, scratch);
    say(`Writing a file of ${metric(bytes / MB)} MB, and running the queries in plain SQLite…`);
    const source = writeSource(join(scratch, 'source.sqlite'), bytes);
    const { own, target, admin } = await ownCluster(
      context,
      'this suite reads the counters of local processes',
      {
        computeArgs: [`--temp-dir=${scratch}`, '--page-cache-bytes=256MiB', '--cache-disk-bytes=0'],
        // A local cluster's small journals would be flushed before the log store's write buffer is full.
        env: { TIDEMARK_JOURNAL_BYTES: String(DEFAULT_JOURNAL_BYTES) },
      },
    );
    const meter = new CostMeter(
      {
        pids: (role) => (role === 'compute' ? own.computePids : own.storagePids),
        diskBytes: () => blocksBytes(join(own.directory, 'nodes'), 'journal'),
      },
      say,
    );
    const costs: Record<string, Cost> = {};
    const rows: string[][] = [];
    for (const { name, measure } of steps) {
      say(`${name}…`);
      await meter.settle(1);
      const found = await measure({ own, admin, source, meter, target: { ...target, volume: VOLUME } });
      for (const [part, cost] of found instanceof Map ? found : [[name, found] as const]) {
        const row = rowOf(part, cost, source.sizeBytes, own.nodes.length);
        say(`  ${part}: ${row[1]} s`);
        rows.push(row);
        costs[part] = cost;
      }
    }
    const note = `CPU time includes deferred work, and is divided by the volume's size; > marks servers that stayed busy.
Memory is the peak of the largest process, without mapped files. Disk space is taken after the step.`;
    const title = `A volume of ${metric(source.sizeBytes / MB)} MB`;
    return {
      tables: [{ title, head: HEAD, rows, note }],
      targets: [],
      results: { sizeBytes: source.sizeBytes, costs },
    };
  },
};

function rowOf(name: string, cost: Cost, sizeBytes: number, nodes: number): string[] {
  const { wallMs, isComplete, compute, storage, diskBytes } = cost;
  return [
    name,
    (wallMs / 1_000).toFixed(2),
    (isComplete ? '' : '>') + metric(cpuMsOf(cost) / (sizeBytes / MB)),
    ...[compute.heapBytes / MIB, storage.heapBytes / MIB, diskBytes / nodes / MB].map((n) => n.toFixed(0)),
  ];
}

function statement(sql: string): Step['measure'] {
  return ({ meter, target }) => meter.measure(() => request(target, sql));
}

/** Updates scattered rows, clones the result, and backtracks, so that the volume ends as it began. */
async function measureHistory({ meter, admin, target, source }: Bulk): Promise<Map<string, Cost>> {
  const { update, sample, before, after } = source;
  await expect(target, sample, before);
  const { vdl } = await admin.volume(VOLUME);
  const clone = async (): Promise<void> => {
    await admin.json('POST', '/-/clones', { source: VOLUME, name: 'copy' });
    await expect({ ...target, volume: 'copy' }, sample, after);
  };
  const backtrack = async (): Promise<void> => {
    await admin.json('POST', `/-/volumes/${VOLUME}/backtrack`, { to: `lsn:${vdl}` });
    await expect(target, sample, before);
  };
  return new Map([
    [`update of one row in ${metric(UPDATE_STEP)}`, await meter.measure(() => request(target, update))],
    ['clone, and a first select', await meter.measure(clone)],
    ['backtrack, and a first select', await meter.measure(backtrack)],
  ]);
}

async function measureExport({ meter, admin, source }: Bulk): Promise<Cost> {
  const path = `${source.path}.export`;
  const cost = await meter.measure(() => admin.exportFile(VOLUME, path), 1);
  const db = openPlain(path);
  const found = valueIn(db, "SELECT count(*) || ' rows, ' || (SELECT * FROM pragma_quick_check) FROM event");
  db.close();
  rmSync(path);
  if (found !== `${source.rows} rows, ok`) throw new Error(`the export has ${found}`);
  return cost;
}

/** Copies the table in many small commits. */
async function measureInserts({ meter, target, source }: Bulk): Promise<Cost> {
  await request(target, 'CREATE TABLE copy AS SELECT * FROM event LIMIT 0');
  const cost = await meter.measure(async () => {
    for (let done = 0; done < source.rows; done += INSERT_ROWS)
      await request(
        target,
        `INSERT INTO copy SELECT * FROM event WHERE id > ${done} ORDER BY id LIMIT ${INSERT_ROWS}`,
      );
  });
  await expect(target, 'SELECT count(*) FROM copy', String(source.rows));
  return cost;
}

async function expect(target: WsTarget, sql: string, expected: string): Promise<void> {
  const found = String(await request(target, sql));
  if (found !== expected) throw new Error(`volume ${target.volume} gave ${found} instead of ${expected}`);
}
