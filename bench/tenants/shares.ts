/**
 * One customer exhausts each resource that volumes share, in turn, and another runs statements that need it. The
 * limits that a flag can lower are small, so that this takes about a minute.
 */
import { MIB } from '../../src/base/limits.ts';
import { AdminDriver } from '../drivers/admin.ts';
import { WsConnection, type WsTarget } from '../drivers/ws.ts';
import { request } from '../many-volumes.ts';
import { notOurs } from '../own-cluster.ts';
import type { SuiteContext, SuiteOutcome } from '../suite.ts';
import { atMost } from '../target.ts';
import { GreedyCustomer } from './greedy-customer.ts';

const [SOCKETS, OPEN_VOLUMES, SQL_THREADS] = [256, 16, 4];
const FLAGS = [
  `--max-sockets=${SOCKETS}`,
  `--max-open-volumes=${OPEN_VOLUMES}`,
  `--max-sql-threads=${SQL_THREADS}`,
  '--temp-bytes=64MiB',
  '--memory-bytes=4GiB',
];
const SNAPSHOTS = Array.from({ length: OPEN_VOLUMES + 1 }, (_, i) => `state-${i}`);
const PROBES = 3;

interface Resource {
  readonly name: string;
  exhaust(greedy: GreedyCustomer, target: WsTarget): Promise<number>;
  /** The other customer's statement, if a small write does not need the resource. */
  readonly sql?: string;
  readonly paddingBytes?: number;
}

const RESOURCES: readonly Resource[] = [
  { name: 'streams', exhaust: (greedy) => greedy.streams() },
  { name: 'sockets', exhaust: (greedy) => greedy.sockets(2 * SOCKETS) },
  {
    name: 'scratch space, MiB',
    exhaust: (greedy) => greedy.scratchMib(),
    sql: 'CREATE TEMP TABLE sorted AS SELECT zeroblob(1000000) FROM generate_series(1, 20)',
  },
  {
    name: 'result buffers, MiB',
    exhaust: (greedy) => greedy.resultsMib(),
    sql: `SELECT hex(zeroblob(${2.5 * MIB}))`,
  },
  { name: 'request buffers, MiB', exhaust: (greedy) => greedy.requestsMib(), paddingBytes: 2 * MIB },
  { name: 'cached statements', exhaust: (greedy) => greedy.statements(400) },
  { name: 'points in time', exhaust: (greedy) => greedy.pointsInTime(SNAPSHOTS) },
  {
    name: 'writer threads',
    exhaust: (greedy) => greedy.pointsInTime(SNAPSHOTS.slice(0, SQL_THREADS), { areBusy: true }),
  },
  {
    name: 'reader threads',
    exhaust: (greedy, target) => greedy.readers(20, () => readerThreads(target)),
    sql: 'SELECT sum(value) FROM generate_series(1, 200000)',
  },
];

interface Probed {
  readonly slowestMs: number;
  readonly errors: readonly string[];
}

export function measureShares(context: SuiteContext): Promise<SuiteOutcome> {
  return context.withCluster(
    { storageProcesses: 1, computeArgs: [...FLAGS, `--temp-dir=${context.scratch}`] },
    async ({ own, target }) => {
      if (own === null || target === null) throw notOurs('this suite exhausts a compute node');
      await createCustomers(target);
      const greedy = new GreedyCustomer({ ...target, volume: 'greedy' });
      const shares = [];
      for (const resource of RESOURCES) {
        context.say(`One customer exhausts: ${resource.name}…`);
        try {
          const alone = await probe(target, resource);
          const taken = await resource.exhaust(greedy, target);
          shares.push({
            name: resource.name,
            taken,
            aloneMs: alone.slowestMs,
            ...(await probe(target, resource)),
          });
        } finally {
          greedy.release();
        }
      }
      return {
        tables: [
          {
            title: "A customer's statements while another has exhausted a resource",
            head: ['resource', 'taken', 'failed', 'slowest, ms', 'slowest before, ms'],
            rows: shares.map(({ name, taken, errors, slowestMs, aloneMs }) => [
              name,
              ...[taken, errors.length, slowestMs, aloneMs].map((value) => value.toFixed(0)),
            ]),
            note: [
              `Each of the ${PROBES} statements has a new connection, which its time includes.`,
              ...new Set(shares.flatMap(({ errors }) => errors)),
            ].join('\n'),
          },
        ],
        targets: [
          atMost(
            'failures beside a greedy customer',
            0,
            'statements',
            shares.flatMap(({ errors }) => errors).length,
          ),
          atMost(
            'slowest statement beside a greedy customer',
            1_000,
            'ms',
            Math.max(...shares.map(({ slowestMs }) => slowestMs)),
          ),
        ],
        results: { shares },
      };
    },
  );
}

async function createCustomers(target: WsTarget): Promise<void> {
  const admin = new AdminDriver(target);
  try {
    await request(target, 'CREATE TABLE note (id INTEGER PRIMARY KEY)');
    await admin.json('POST', '/-/clones', { source: target.volume, name: 'greedy' });
    for (const name of SNAPSHOTS) {
      await request({ ...target, volume: 'greedy' }, 'INSERT INTO note DEFAULT VALUES');
      await admin.json('POST', '/-/volumes/greedy/snapshots', { name });
    }
  } finally {
    admin.close();
  }
}

async function probe(
  target: WsTarget,
  { sql = 'INSERT INTO note DEFAULT VALUES', paddingBytes = 0 }: Resource,
): Promise<Probed> {
  const message = JSON.stringify({ type: 'execute', stream_id: 1, stmt: { sql } }).padEnd(paddingBytes);
  const errors: string[] = [];
  let slowestMs = 0;
  for (let i = 0; i < PROBES; i += 1) {
    const startMs = performance.now();
    await WsConnection.open(target)
      .then((socket) => socket.request(message).finally(() => socket.close()))
      .catch((error: Error) => errors.push(error.message));
    slowestMs = Math.max(slowestMs, performance.now() - startMs);
  }
  return { slowestMs, errors };
}

async function readerThreads({ httpOrigin }: WsTarget): Promise<number> {
  const metrics = await (await fetch(`${httpOrigin}/metrics`)).text();
  return Number(/^tidemark_sql_threads\{\w+="reader"\} (\d+)/m.exec(metrics)?.[1] ?? 0);
}
