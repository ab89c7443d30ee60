/**
 * Runs the bulk operations on PostgreSQL, whose primary counts as the compute node and whose standbys count as storage.
 * An import is COPY from a file, a restore is pg_restore, a refill is pg_basebackup, and VACUUM is VACUUM FULL.
 */
import { closeSync, openSync, rmSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { PostgresConnection } from '../drivers/postgres.ts';
import { type PostgresGroup, postgresWay } from '../peers/postgres.ts';
import type { SuiteContext } from '../suite.ts';
import { blocksBytes } from '../timeline/storage-use.ts';
import { type Cost, CostMeter } from './cost-meter.ts';
import { type Contents, expectSame, linesOf, type Source, type Statement, schemaOf } from './data-set.ts';
import { openPlain } from './plain-sqlite.ts';
import type { Refill, Side } from './side.ts';

/** `#hurry` leaves the servers almost nothing to do. */
const QUIET_SECONDS = 1;
const REPLAY_POLL_MS = 50;

export class PostgresSide implements Side {
  readonly name = 'PostgreSQL';
  readonly meter: CostMeter;
  readonly #group: PostgresGroup;
  readonly #source: Source;
  readonly #table: string;
  #emptyBytes = 0;

  private constructor({ say }: SuiteContext, group: PostgresGroup, source: Source) {
    this.#group = group;
    this.#source = source;
    this.#table = source.set.tables[0].name;
    this.meter = new CostMeter(
      {
        name: this.name,
        pids: (role) => (role === 'compute' ? group.pids.slice(0, 1) : group.pids.slice(1)),
        diskBytes: () => this.#usedBytes() - this.#emptyBytes,
      },
      say,
    );
  }

  /** Returns null if PostgreSQL is absent or unwanted, or if the data must be encrypted, which it cannot do. */
  static async open(context: SuiteContext, source: Source): Promise<PostgresSide | null> {
    const way = context.peers === 'none' || source.set.isEncrypted ? null : await postgresWay(context);
    return way === null ? null : new PostgresSide(context, way.group, source);
  }

  async import(): Promise<Cost> {
    const path = join(this.#group.directory, 'rows.txt');
    await this.#writeRows(path);
    await this.dropTables();
    const load = [...schemaOf(this.#source.set), `COPY ${this.#table} FROM '${path}'`];
    return this.measureWrite(() => this.run(load.map((sql) => ({ sql })))).finally(() => rmSync(path));
  }

  async restore(expected: Contents): Promise<Cost> {
    const dump = join(this.#group.directory, 'dump');
    const tables = this.#source.set.tables.map(({ name }) => `--table=${name}`);
    await this.import();
    await this.#group.callClient('pg_dump', ['--format=directory', `--file=${dump}`, ...tables]);
    await this.dropTables();
    const cost = await this.measureWrite(() => this.#group.callClient('pg_restore', [dump]));
    rmSync(dump, { recursive: true });
    await this.verify(expected);
    return cost;
  }

  restart(): Promise<void> {
    return this.#group.restart();
  }

  async refill(): Promise<Refill> {
    const copy = join(this.#group.directory, 'copy');
    const backUp = () => this.#group.callClient('pg_basebackup', [`--pgdata=${copy}`, '--checkpoint=fast']);
    const cost = await this.meter.measure(backUp, QUIET_SECONDS);
    rmSync(copy, { recursive: true });
    return { ...cost, copyMs: cost.wallMs };
  }

  emptyCaches(): Promise<void> {
    return this.restart();
  }

  async run(statements: readonly Statement[], port = this.#group.port): Promise<readonly string[]> {
    const connection = await PostgresConnection.open(port, false);
    const results: string[] = [];
    try {
      for (const { sql, blob } of statements) {
        const args = blob === undefined ? [] : [`\\x${blob.toString('hex')}`];
        results.push((await connection.query({ sql: this.#dialect(sql), args })).join());
      }
      return results;
    } finally {
      connection.close();
    }
  }

  measureWrite(work: () => Promise<unknown>): Promise<Cost> {
    return this.meter.measure(work, QUIET_SECONDS, () => this.#hurry());
  }

  async verify({ summary }: Contents): Promise<void> {
    const [found = ''] = await this.run([{ sql: this.#source.set.summary }]);
    expectSame("PostgreSQL's summary", found, summary);
  }

  /** The servers are shared with later measurements. */
  async dropTables(): Promise<void> {
    await this.run(this.#source.set.tables.map(({ name }) => ({ sql: `DROP TABLE IF EXISTS ${name}` })));
    await this.#hurry();
    this.#emptyBytes = this.#usedBytes();
  }

  /** Vacuums, and makes a checkpoint on the primary and then on each standby. */
  async #hurry(): Promise<void> {
    const end = ['VACUUM (ANALYZE false)', 'CHECKPOINT', 'SELECT pg_current_wal_flush_lsn()'];
    const lsn = (await this.run(end.map((sql) => ({ sql })))).at(-1);
    const hasReplayed = { sql: `SELECT pg_last_wal_replay_lsn() >= '${lsn}'` };
    for (const port of this.#group.standbyPorts) {
      while ((await this.run([hasReplayed], port))[0] !== 't') await sleep(REPLAY_POLL_MS);
      await this.run([{ sql: 'CHECKPOINT' }], port);
    }
  }

  #usedBytes(): number {
    return this.#group.dataDirectories.reduce((sum, path) => sum + blocksBytes(path, 'pg_wal'), 0);
  }

  #dialect(sql: string): string {
    if (sql === 'VACUUM') return `VACUUM FULL ${this.#table}`;
    return sql.startsWith('CREATE TABLE')
      ? sql.replaceAll('INTEGER', 'BIGINT').replaceAll('BLOB', 'BYTEA')
      : sql;
  }

  async #writeRows(path: string): Promise<void> {
    const db = await openPlain(this.#source.path);
    const file = openSync(path, 'w', 0o644);
    try {
      for (const line of linesOf(db, this.#source.set.tables[0])) writeSync(file, line);
    } finally {
      closeSync(file);
      db.close();
    }
  }
}
