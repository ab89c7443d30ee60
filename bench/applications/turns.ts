/** Checks, warms up and measures the systems for one case. */
import { isDeepStrictEqual } from 'node:util';
import { Histogram } from '../histogram.ts';
import { atRate, type Operation, runLoad } from '../load.ts';
import { startCpuWatch } from '../process-io.ts';
import { type Caller, type Case, type System, times } from './application.ts';

/** The targets and the warm-up have this many clients. */
export const USUAL_CLIENTS = 16;
const LONE_WARM_UP_SHARE = 0.1;
const COMPARED_CALLS = 10;

/** The CPU times are per call. */
export interface Turn {
  readonly cpuMicros: number;
  readonly mainThreadMicros: number;
  readonly otherThreadsMicros: number;
  readonly storageMicros: number;
  readonly perSecond: number;
}

export interface Series {
  readonly system: string;
  readonly turns: readonly Turn[];
  /** The latencies are those of all turns together. */
  readonly calls: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
}

/** Throws unless all systems return the same values for the same calls. */
export async function requireEqualRows(systems: readonly System[], what: Case): Promise<void> {
  const calls = times(COMPARED_CALLS, () => what.next());
  const expected: unknown[] = [];
  for (const [position, system] of systems.entries()) {
    await withCallers(system, what, 1, async ([caller]) => {
      for (const [i, call] of calls.entries()) {
        // The id of a new row depends on the rows that its volume already has.
        const from = call.sql.startsWith('insert') ? 1 : 0;
        const found = (await caller!.query(call)).map((row) => row.slice(from).map(comparable));
        if (position === 0) expected.push(found);
        if (isDeepStrictEqual(found, expected[i])) continue;
        const [ours, theirs] = [expected[i], found].map((rows) => JSON.stringify(rows).slice(0, 1_000));
        throw new Error(`${what.name}: ${systems[0]!.name} returned ${ours}, but ${system.name} ${theirs}`);
      }
    });
  }
}

/** The systems put different spaces into JSON, and SQLite nests a subquery's JSON as a string. */
function comparable(value: unknown): unknown {
  if (typeof value === 'string' && value.startsWith('[')) return comparable(JSON.parse(value));
  return Array.isArray(value) ? value.map(comparable) : value;
}

/**
 * V8 optimizes code after a number of calls, so an equal time would favour the faster release. One client makes the
 * first calls alone, because a queue of slow ones would start reader threads.
 */
export function warmUp(system: System, what: Case, calls: number): Promise<void> {
  const alone = Math.floor(calls * LONE_WARM_UP_SHARE);
  const call = (caller: Caller): Promise<void> => callOnce(system, caller, what);
  return withCallers(system, what, USUAL_CLIENTS, async (callers) => {
    await atRate(callers.slice(0, 1), Infinity, alone, call);
    await atRate(callers, Infinity, calls - alone, call);
  });
}

export async function takeTurns(
  systems: readonly System[],
  what: Case,
  { clients, turns, turnMs }: Readonly<Record<'clients' | 'turns' | 'turnMs', number>>,
): Promise<Series[]> {
  const sides: { system: System; callers: readonly Caller[]; found: Turn[]; pool: Histogram }[] = [];
  try {
    for (const system of systems) {
      sides.push({
        system,
        callers: await system.connect(what.volumes, clients),
        found: [],
        pool: new Histogram(),
      });
    }
    // The first turn is not counted, because its connections are new.
    for (let i = 0; i <= turns; i += 1) {
      for (const { system, callers, found, pool } of i % 2 === 0 ? sides : sides.toReversed()) {
        const operations = callers.map((caller) => () => callOnce(system, caller, what));
        if (i === 0) await runLoad({ operations, warmUpMs: 0, durationMs: turnMs });
        else found.push(await measureTurn(system, operations, turnMs * system.turnShare, pool));
      }
    }
  } finally {
    for (const caller of sides.flatMap(({ callers }) => callers)) caller.close();
  }
  return sides.map(({ system, found, pool }) => ({
    system: system.name,
    turns: found,
    calls: pool.count,
    p50Ms: pool.percentileMs(0.5),
    p99Ms: pool.percentileMs(0.99),
  }));
}

/** Each client makes at least one call. Calls that end late count too, with their time. */
async function measureTurn(
  system: System,
  operations: readonly Operation[],
  durationMs: number,
  pool: Histogram,
): Promise<Turn> {
  const readStorage = startCpuWatch(system.storagePids);
  const readSql = startCpuWatch(system.sqlPids);
  const startMs = performance.now();
  let calls = 0;
  const client = async (operate: Operation): Promise<void> => {
    do {
      const beginMs = performance.now();
      await operate();
      pool.recordMs(performance.now() - beginMs);
      calls += 1;
    } while (performance.now() < startMs + durationMs);
  };
  await Promise.all(operations.map(client));
  const tookMs = performance.now() - startMs;
  const [sql, storage] = [readSql(), readStorage()];
  return {
    cpuMicros: (sql.allMicros + storage.allMicros) / calls,
    mainThreadMicros: sql.mainThreadsMicros / calls,
    otherThreadsMicros: (sql.allMicros - sql.mainThreadsMicros) / calls,
    storageMicros: storage.allMicros / calls,
    perSecond: (1_000 * calls) / tookMs,
  };
}

async function callOnce(system: System, caller: Caller, what: Case): Promise<void> {
  const call = what.next();
  const rows = await caller.run(call);
  if (rows !== call.rows)
    throw new Error(`${what.name}: ${system.name} returned ${rows} rows, not ${call.rows}`);
}

async function withCallers(
  system: System,
  what: Case,
  clients: number,
  work: (callers: readonly Caller[]) => Promise<void>,
): Promise<void> {
  const callers = await system.connect(what.volumes, clients);
  try {
    await work(callers);
  } finally {
    for (const caller of callers) caller.close();
  }
}
