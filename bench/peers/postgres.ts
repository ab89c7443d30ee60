/**
 * Runs PostgreSQL with the same durability as Tidemark: a primary and five streaming standbys on this
 * machine. A commit is acknowledged when the primary and three standbys have it on disk (`ANY 3`), which
 * makes four durable copies of six. It uses PostgreSQL's own programs, on loopback, in a temporary directory.
 */
import { appendFileSync, mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { freePorts } from '../../client/local-cluster/ports.ts';
import { PostgresConnection, PostgresError } from '../drivers/postgres.ts';
import type { SuiteContext, SuiteScope } from '../suite.ts';
import type { Arg, Mode, Row, SqlClient, SqlRunner, SqlStatement, SqlWay } from '../ways/way.ts';
import type { Delays } from '../zones/delays.ts';
import { removeWithBenchmark } from './left-behind.ts';
import { PostgresPrograms, READY_TIMEOUT_MS, type Server } from './postgres-programs.ts';
import { install } from './system.ts';

/** This is PostgreSQL's default. */
export const SHARED_BUFFERS_MIB = 128;
const STANDBYS = 5;
const SYNCED_STANDBYS = 3;
/** Retryable errors: serialization failure, deadlock, and a row reinserted between a DELETE and an INSERT. */
const CONFLICTS: ReadonlySet<string> = new Set(['40001', '40P01', '23505']);

/** All standbys but the first `nearStandbys` reach the primary with a delay. */
export interface ReplicationRoute {
  readonly delays: Delays;
  readonly nearStandbys: number;
}

export interface PostgresWay extends SqlWay {
  readonly programs: PostgresPrograms;
  readonly primary: Server;
  readonly port: number;
  /** The primary and then the standbys, each of which has child processes. */
  readonly pids: readonly number[];
  /** Connects to one of the standbys, for reads. */
  connectToStandby(): Promise<SqlClient>;
}

/**
 * Returns null if PostgreSQL is not installed. With `route`, the standbys reach the primary indirectly. Servers with
 * a route or another size of cache are started anew, and the others once for each suite.
 */
export async function postgresWay(
  context: SuiteContext,
  route?: ReplicationRoute,
  cacheMib: number = SHARED_BUFFERS_MIB,
): Promise<PostgresWay | null> {
  if (context.peers === 'install' && PostgresPrograms.find() === null)
    await install(['postgresql'], context.say);
  const programs = PostgresPrograms.find();
  if (programs === null) {
    context.say('Skipping PostgreSQL, which is not installed (--peers install installs it).');
    return null;
  }
  const start = (): Promise<readonly Server[]> => {
    context.say(`Starting PostgreSQL and ${STANDBYS} standbys…`);
    return startServers(programs, context, cacheMib, route);
  };
  const isShared = route === undefined && cacheMib === SHARED_BUFFERS_MIB;
  const servers = await (isShared ? context.keep('PostgreSQL', start) : start());
  const connectTo = (index: number) => async (): Promise<SqlClient> =>
    new PostgresClient(await PostgresConnection.open(servers[index]!.port));
  return {
    name: 'PostgreSQL',
    programs,
    primary: servers[0]!,
    port: servers[0]!.port,
    pids: servers.map(({ pid }) => pid),
    connect: connectTo(0),
    connectToStandby: connectTo(1),
    close: async () => {},
  };
}

/** Returns the primary, and then the standbys. */
async function startServers(
  programs: PostgresPrograms,
  context: SuiteScope,
  cacheMib: number,
  route?: ReplicationRoute,
): Promise<readonly Server[]> {
  const directory = mkdtempSync(join(tmpdir(), 'tidemark-bench-postgres-'));
  context.closeLater(removeWithBenchmark(directory));
  programs.own(directory);
  const names = Array.from({ length: STANDBYS }, (_, i) => `s${i + 1}`);
  const primary = join(directory, 'primary');
  await programs.call('initdb', ['--pgdata', primary, '--username=bench', '--auth=trust', '--no-sync']);
  const ports = await freePorts('127.0.0.1', 1 + STANDBYS, new Set());
  const port = ports[0]!;
  appendFileSync(
    join(primary, 'postgresql.conf'),
    settings(directory, port, [
      // The standbys inherit this with their copy of the file.
      `shared_buffers = ${cacheMib}MB`,
      "wal_level = 'replica'",
      'max_wal_senders = 12',
      'max_connections = 400',
      `synchronous_standby_names = 'ANY ${SYNCED_STANDBYS} (${names.join(', ')})'`,
      // The standbys do not exist yet.
      'synchronous_commit = local',
    ]),
  );
  const servers = [await programs.start(primary, port, context)];
  const [delayedPort = port] = (await route?.delays.before([port], context)) ?? [];
  for (const [index, name] of names.entries()) {
    const primaryPort = index < (route?.nearStandbys ?? 0) ? port : delayedPort;
    const data = join(directory, name);
    await programs.call('pg_basebackup', [
      `--dbname=host=127.0.0.1 port=${primaryPort} user=bench application_name=${name}`,
      `--pgdata=${data}`,
      '--checkpoint=fast',
      '--write-recovery-conf',
      '--no-sync',
    ]);
    const standbyPort = ports[1 + index]!;
    appendFileSync(
      join(data, 'postgresql.conf'),
      settings(directory, standbyPort, [`cluster_name = '${name}'`]),
    );
    servers.push(await programs.start(data, standbyPort, context));
  }
  const admin = await PostgresConnection.open(port);
  await admin.execute([{ sql: 'ALTER SYSTEM SET synchronous_commit = on', args: [] }]);
  await admin.execute([{ sql: 'SELECT pg_reload_conf()', args: [] }]);
  await untilStreaming(admin);
  admin.close();
  return servers;
}

function settings(directory: string, port: number, more: readonly string[]): string {
  const lines = [
    "listen_addresses = '127.0.0.1'",
    `port = ${port}`,
    `unix_socket_directories = '${directory}'`,
    'fsync = on',
    'log_min_messages = fatal',
    ...more,
  ];
  return `\n${lines.join('\n')}\n`;
}

async function untilStreaming(admin: PostgresConnection): Promise<void> {
  const deadlineMs = performance.now() + READY_TIMEOUT_MS;
  const sql = "SELECT 1 FROM pg_stat_replication WHERE state = 'streaming'";
  while ((await admin.execute([{ sql, args: [] }])) < STANDBYS) {
    if (performance.now() > deadlineMs) throw new Error("PostgreSQL's standbys did not start in time");
    await sleep(100);
  }
}

class PostgresClient implements SqlClient {
  readonly #connection: PostgresConnection;

  constructor(connection: PostgresConnection) {
    this.#connection = connection;
  }

  run(sql: string, args: readonly Arg[]): Promise<number> {
    return this.#connection.execute([{ sql: dialect(sql), args }]);
  }

  query(sql: string, args: readonly Arg[]): Promise<readonly Row[]> {
    return this.#connection.query({ sql: dialect(sql), args });
  }

  async batch(statements: readonly SqlStatement[], mode: Mode): Promise<void> {
    const inner = statements.map(({ sql, args }) => ({ sql: dialect(sql), args }));
    await this.#untilCommitted(async () => {
      await this.#connection.execute([plain(begin(mode)), ...inner, plain('COMMIT')]);
    });
  }

  async transaction(work: (inside: SqlRunner) => Promise<void>, mode: Mode): Promise<void> {
    await this.#untilCommitted(async () => {
      await this.run(begin(mode), []);
      await work(this);
      await this.run('COMMIT', []);
    });
  }

  /** Retries after a conflict with another transaction, as applications and sysbench do. */
  async #untilCommitted(attempt: () => Promise<void>): Promise<void> {
    for (;;) {
      try {
        await attempt();
        return;
      } catch (error) {
        await this.run('ROLLBACK', []).catch(() => undefined);
        if (!(error instanceof PostgresError) || !CONFLICTS.has(error.state)) throw error;
      }
    }
  }

  close(): void {
    this.#connection.close();
  }
}

function begin(mode: Mode): string {
  return mode === 'write' ? 'BEGIN' : 'BEGIN READ ONLY';
}

function plain(sql: string): SqlStatement {
  return { sql, args: [] };
}

/** Uses BIGINT, because SQLite's INTEGER has 64 bits. */
function dialect(sql: string): string {
  return sql.startsWith('CREATE TABLE') ? sql.replaceAll('INTEGER', 'BIGINT') : sql;
}
