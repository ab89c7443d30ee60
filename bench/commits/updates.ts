/** Measures one-row updates: alone, beside a bulk load, or with a frozen zone. */
import { setTimeout as sleep } from 'node:timers/promises';
import { MIB } from '../../src/base/limits.ts';
import { fill } from '../applications/application.ts';
import { Histogram } from '../histogram.ts';
import { atRate, type Operation, whileRepeating } from '../load.ts';
import { cpuTimeMs, processHeapBytes } from '../process-io.ts';
import type { Figures, Part } from './part.ts';
import type { Side } from './side.ts';

export const RATE = 'commits/s';
export const CPU = 'CPU ms per commit';
export const P50 = 'p50 ms';
export const P99 = 'p99 ms';
export const MEMORY = 'MiB per storage process';

/** For each second of --warm-up, a cluster has had `first` commits of a kind, and each part adds at least `more`. */
const WARM_UP_COMMITS = { first: 1_500, more: 200, perClient: 100 };
const BULK = { volume: 'bulk', rows: 1_000, rowBytes: 1_000 };

export interface Updates {
  readonly volumes: number;
  readonly clients: number;
  /** A client pauses for a random time of up to this length before each commit. */
  readonly pauseMs?: number;
}

/** Prepares a disturbance, and returns a function that runs a load during it. */
type Disturbance = (side: Side) => Promise<(load: () => Promise<Figures>) => Promise<Figures>>;

/** `length` is that of a turn, relative to --seconds. */
export function updateTurns(updates: Updates, length: number, disturbance?: Disturbance): Part['prepare'] {
  return async (side, { warmUpMs, durationMs }) => {
    await warmUp(side, updates, warmUpMs / 1_000);
    const load = (): Promise<Figures> => runUpdates(side, updates, length * durationMs);
    if (disturbance === undefined) return () => withCosts(side, load);
    const during = await disturbance(side);
    return async () => {
      const found = await during(load);
      await side.settle();
      return found;
    };
  };
}

/** V8 optimizes code after a number of calls, so an equal time would favour the faster release. */
async function warmUp(side: Side, { volumes, clients }: Updates, scale: number): Promise<void> {
  const { first, more, perClient } = WARM_UP_COMMITS;
  const isCold = side.acknowledged[volumes === 1 ? 'single' : 'clones'] === 0;
  const commits = scale * ((isCold ? first : more) + (volumes === 1 ? clients * perClient : 0));
  const crew = await side.updaters(volumes, clients);
  await atRate(crew.operations, Infinity, commits, async (update) => void (await update())).finally(() =>
    crew.close(),
  );
}

/** Commits that end late count too, so that a stall at the end of a turn shows. */
export async function runUpdates(
  side: Side,
  { volumes, clients, pauseMs }: Updates,
  durationMs: number,
): Promise<Figures> {
  const crew = await side.updaters(volumes, clients);
  const latencies = new Histogram();
  const startMs = performance.now();
  const client = async (update: Operation): Promise<void> => {
    do {
      if (pauseMs !== undefined) await sleep(Math.random() * pauseMs);
      const beginMs = performance.now();
      await update();
      latencies.recordMs(performance.now() - beginMs);
    } while (performance.now() < startMs + durationMs);
  };
  await Promise.all(crew.operations.map(client)).finally(() => crew.close());
  return {
    commits: latencies.count,
    [RATE]: (1_000 * latencies.count) / (performance.now() - startMs),
    [P50]: latencies.percentileMs(0.5),
    [P99]: latencies.percentileMs(0.99),
    'longest ms': latencies.maxMs,
  };
}

/** Adds the memory at the end of the load, and the CPU time until the servers have settled. */
async function withCosts(side: Side, load: () => Promise<Figures>): Promise<Figures> {
  const { storagePids } = side.cluster.own;
  const cpuMs = (pids: readonly number[]): number => cpuTimeMs(pids) ?? Number.NaN;
  const [allMs, storageMs] = [cpuMs(side.cluster.pids), cpuMs(storagePids)];
  const found = await load();
  const bytes = storagePids.reduce((sum, pid) => sum + (processHeapBytes(pid) ?? Number.NaN), 0);
  const endMs = performance.now();
  await side.settle();
  return {
    ...found,
    [CPU]: (cpuMs(side.cluster.pids) - allMs) / found.commits!,
    'of that on storage nodes': (cpuMs(storagePids) - storageMs) / found.commits!,
    'seconds to settle': (performance.now() - endMs) / 1_000,
    [MEMORY]: bytes / storagePids.length / MIB,
  };
}

export const frozenZone: Disturbance = async (side) => (load) => {
  const pid = side.cluster.own.pid(side.lastZone.az);
  process.kill(pid, 'SIGSTOP');
  return load().finally(() => process.kill(pid, 'SIGCONT'));
};

export const bulkLoad: Disturbance = async (side) => {
  const { volume, rows, rowBytes } = BULK;
  await side.create(volume, ['CREATE TABLE blobs (v BLOB)']);
  let inserted = 0;
  const insert = async (): Promise<void> => {
    await side.cluster.client(volume, side.owner).run(fill('blobs', rows, `randomblob(${rowBytes})`), []);
    inserted += rows;
  };
  await insert();
  return async (load) => {
    const [before, startMs] = [inserted, performance.now()];
    const found = await whileRepeating([insert], load);
    const bytesPerMs = ((inserted - before) * rowBytes) / (performance.now() - startMs);
    side.requireCount('rows', await side.queryNumber(volume, 'SELECT count(*) FROM blobs'), inserted);
    return { ...found, 'MB/s of the bulk load': bytesPerMs / 1_000 };
  };
};
