/**
 * PostgreSQL's best ordinary methods, with its own programs. Whatever could be argued either way is decided in its favour:
 *
 * - A copy is `CREATE DATABASE … TEMPLATE` with the faster of its two strategies. It does not wait for the standbys to
 *   make their copies, and it shares blocks if both the build and the file system can.
 * - A recovery starts from an uncompressed base backup on the same disk, with almost no log to replay. It ends with one
 *   writable server, and builds no new standbys.
 * - Page images in the log are compressed.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { PostgresConnection } from '../drivers/postgres.ts';
import { TABLE } from '../imported-table.ts';
import { baseBackup, type BaseBackup } from '../peers/postgres-backup.ts';
import { type PostgresWay, postgresWay } from '../peers/postgres.ts';
import type { SuiteContext } from '../suite.ts';
import { Timings } from '../timings.ts';
import { PAYLOAD_CHARS } from '../workloads/rows.ts';
import { readSockets, type Socket } from './sockets.ts';
import { COUNT_FIRST_ROWS, type LoadedSystem, MISTAKE, requireFirstRows, type System } from './system.ts';

const STRATEGIES = ['FILE_COPY', 'WAL_LOG'] as const;
const CAN_SHARE_BLOCKS =
  "SELECT 1 FROM pg_settings WHERE name = 'file_copy_method' AND 'clone' = ANY (enumvals)";
const POLL_MS = 100;

/** Returns null if PostgreSQL is not measured. */
export async function postgresSystem(context: SuiteContext): Promise<System | null> {
  const servers = context.peers === 'none' ? null : await postgresWay(context);
  if (servers === null) return null;
  const { port } = servers;
  const [version] = (await run(port, ['SHOW server_version'])).join().split(' ') as [string];
  const settings = [
    "wal_compression = 'lz4'",
    // The primary's own log serves as the archive.
    "wal_keep_size = '1GB'",
    ...((await run(port, [CAN_SHARE_BLOCKS])).length > 0 ? ["file_copy_method = 'clone'"] : []),
  ];
  await run(port, [...settings.map((one) => `ALTER SYSTEM SET ${one}`), 'SELECT pg_reload_conf()']);
  return {
    name: servers.name,
    version,
    async load(_megabytes, rows) {
      context.say(`Loading ${rows.toLocaleString('en')} rows into PostgreSQL…`);
      await run(port, [
        `DROP TABLE IF EXISTS ${TABLE}`,
        `CREATE TABLE ${TABLE} (id BIGINT NOT NULL, v TEXT NOT NULL)`,
        `INSERT INTO ${TABLE} SELECT i, left(encode(sha512(int8send(i)), 'hex'), ${PAYLOAD_CHARS})
          FROM generate_series(1, ${rows}::bigint) i`,
        `ALTER TABLE ${TABLE} ADD PRIMARY KEY (id)`,
        `VACUUM ANALYZE ${TABLE}`,
        'CHECKPOINT',
      ]);
      await untilReplayed(port);
      return new LoadedPostgres(servers, context);
    },
  };
}

class LoadedPostgres implements LoadedSystem {
  readonly way: PostgresWay;
  readonly #context: SuiteContext;
  #strategy: string | null = null;
  #backup: BaseBackup | null = null;
  #recoveries = 0;

  constructor(servers: PostgresWay, context: SuiteContext) {
    this.way = servers;
    this.#context = context;
  }

  async clone(timings: Timings): Promise<void> {
    if (this.#strategy === null) {
      const trial = new Timings();
      for (const strategy of STRATEGIES) await this.#copy(strategy, trial, strategy);
      this.#strategy = STRATEGIES.toSorted((a, b) => trial.medianMs(a) - trial.medianMs(b))[0] as string;
      this.#context.say(`PostgreSQL copies faster with ${this.#strategy}.`);
    }
    await this.#copy(this.#strategy, timings, 'clone');
  }

  async backtrack(timings: Timings): Promise<void> {
    const { port } = this.way;
    this.#backup ??= await baseBackup(this.way, this.#context);
    this.#recoveries += 1;
    const point = `before-${this.#recoveries}`;
    await run(port, [
      `CREATE TABLE deleted AS SELECT * FROM ${TABLE} WHERE id <= 100`,
      `SELECT pg_create_restore_point('${point}')`,
      MISTAKE,
    ]);
    const startedMs = performance.now();
    await using recovered = await this.#backup.recover(point);
    requireFirstRows(await run(recovered.port, [COUNT_FIRST_ROWS]), 'the recovered server');
    timings.add('backtrack', performance.now() - startedMs);
    timings.add('of which copying the backup', recovered.copyingMs);
    await run(port, [`INSERT INTO ${TABLE} SELECT * FROM deleted`, 'DROP TABLE deleted']);
  }

  async replication(): Promise<readonly Socket[]> {
    const { port } = this.way;
    const standbyPorts = (await run(port, ['SELECT client_port FROM pg_stat_replication'])).map(Number);
    return (await readSockets()).filter((one) => one.port === port && standbyPorts.includes(one.peerPort));
  }

  async #copy(strategy: string, timings: Timings, step: string): Promise<void> {
    const { port } = this.way;
    // A template may have no connections.
    await timings.time(step, async () => {
      await run(port, [`CREATE DATABASE copy TEMPLATE postgres STRATEGY ${strategy}`], 'template1');
      requireFirstRows(await run(port, [COUNT_FIRST_ROWS], 'copy'), 'the copy');
    });
    await run(port, ['DROP DATABASE copy WITH (FORCE)']);
    await untilReplayed(port);
  }
}

/** Runs the statements on a new connection, and returns the first column of the last one. */
async function run(
  port: number,
  statements: readonly string[],
  database?: string,
): Promise<readonly unknown[]> {
  const connection = await PostgresConnection.open(port, true, database);
  try {
    let rows: readonly (readonly unknown[])[] = [];
    for (const sql of statements) rows = await connection.query({ sql, args: [] });
    return rows.map(([value]) => value);
  } finally {
    connection.close();
  }
}

async function untilReplayed(port: number): Promise<void> {
  const [lsn] = await run(port, ['SELECT pg_current_wal_flush_lsn()']);
  while ((await run(port, [`SELECT 1 FROM pg_stat_replication WHERE replay_lsn < '${lsn}'`])).length > 0)
    await sleep(POLL_MS);
}
