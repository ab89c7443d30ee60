/**
 * Measures single statements that write a lot (a million rows, and an index on them) against the same SQLite
 * with an in-memory database. The cluster is laid out as by `tidemark up`. Each statement starts after the
 * storage nodes have coalesced the previous one.
 */
import { DEFAULT_STORAGE_PROCESSES } from '../../client/local-cluster/storage-processes.ts';
import { SqliteLibrary } from '../../compute-node/engine/worker/sqlite/sqlite-library.ts';
import { PAGE_SIZE_BYTES } from '../../src/base/limits.ts';
import { median } from '../contest.ts';
import { WsConnection } from '../drivers/ws.ts';
import { ownCluster } from '../own-cluster.ts';
import { cpuTimeMs, untilAtRest } from '../process-io.ts';
import type { OwnCluster, Suite } from '../suite.ts';
import { ratio } from '../target.ts';

const ROWS = 1_000_000;

const JOBS = [
  {
    name: 'a million rows by one INSERT … SELECT',
    sql: (table: string) =>
      `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ${ROWS})
       INSERT INTO ${table} SELECT i, printf('name-%07d', i * 7919 % 1000003), i % 1000 FROM n`,
  },
  {
    name: 'CREATE INDEX on a million rows',
    sql: (table: string) => `CREATE INDEX ${table}_name ON ${table} (name)`,
  },
] as const;

interface Cost {
  readonly answerMs: number;
  /** The CPU time until the response. */
  readonly computeMs: number;
  readonly storageMs: number;
  /** The CPU time from the response until the storage nodes are idle. */
  readonly storageLaterMs: number;
}

type Round = Cost & { readonly job: string; readonly inMemoryMs: number };

export const bulk: Suite = {
  name: 'bulk',
  run: async (context) => {
    const { own, target } = await ownCluster(context, 'this suite reads the CPU time of local processes', {
      isApart: true,
      storageProcesses: DEFAULT_STORAGE_PROCESSES,
    });
    const client = await WsConnection.open(target);
    context.closeLater(() => client.close());
    const inMemory = new (await SqliteLibrary.load()).sqlite3.oo1.DB(':memory:');
    context.closeLater(() => inMemory.close());
    inMemory.exec(`PRAGMA page_size=${PAGE_SIZE_BYTES}`);

    const rounds: Round[] = [];
    for (let round = 1; round <= context.load.rounds; round += 1) {
      const table = `bulk${round}`;
      const create = `CREATE TABLE ${table} (id INTEGER PRIMARY KEY, name TEXT NOT NULL, n INTEGER NOT NULL)`;
      inMemory.exec(create);
      await client.execute(create);
      for (const { name, sql } of JOBS) {
        context.say(`${name}, round ${round} of ${context.load.rounds}…`);
        const startMs = performance.now();
        inMemory.exec(sql(table));
        const inMemoryMs = performance.now() - startMs;
        rounds.push({ job: name, inMemoryMs, ...(await costOf(own, () => client.execute(sql(table)))) });
      }
      inMemory.exec(`DROP TABLE ${table}`);
    }
    const ms = (name: string, field: Exclude<keyof Round, 'job'>): number =>
      median(rounds.filter(({ job }) => job === name).map((round) => round[field]));
    const fields = ['inMemoryMs', 'answerMs', 'computeMs', 'storageMs', 'storageLaterMs'] as const;
    return {
      tables: [
        {
          title: 'One statement, in seconds',
          head: ['', 'SQLite in memory', 'Tidemark', 'compute node', 'storage nodes', 'storage, afterwards'],
          rows: JOBS.map(({ name }) => [
            name,
            ...fields.map((field) => (ms(name, field) / 1_000).toFixed(2)),
          ]),
          note: 'The last three columns are CPU time: two until the response, and one from then until the storage nodes are idle.',
        },
      ],
      targets: JOBS.map(({ name }) => ({
        name: `${name}, time relative to in-memory SQLite`,
        wanted: 3,
        is: 'at-most',
        unit: '×',
        found: ratio(ms(name, 'answerMs'), ms(name, 'inMemoryMs')),
      })),
      results: { rounds },
    };
  },
};

async function costOf(own: OwnCluster, work: () => Promise<unknown>): Promise<Cost> {
  const read = () => ({
    atMs: performance.now(),
    computeMs: cpuTimeMs([own.pid('compute')]) ?? Number.NaN,
    storageMs: cpuTimeMs(own.storagePids) ?? Number.NaN,
  });
  const before = read();
  await work();
  const answered = read();
  await untilAtRest(own.storagePids);
  return {
    answerMs: answered.atMs - before.atMs,
    computeMs: answered.computeMs - before.computeMs,
    storageMs: answered.storageMs - before.storageMs,
    storageLaterMs: read().storageMs - answered.storageMs,
  };
}
