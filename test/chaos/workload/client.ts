/**
 * A workload client: one process and one session. It runs one transaction after another on whichever compute
 * node works, and records its requests and responses in the history.
 *
 * 1. Every write that may have been sent is recorded. A read is recorded when its response arrives.
 * 2. A transaction has certainly failed if no commit was sent. After that, only a refusal proves it.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { InStatement, ResultSet, Transaction } from '@libsql/client';
import { WsConnection } from '../../../bench/drivers/ws.ts';
import type { HistoryRecorder, Isolation, OpenTransaction, Outcome } from '../../checkers/history.ts';
import type { SeededRandom } from '../../support/seeded-random.ts';
import { Connection, codeOf, isRefusal } from './connection.ts';
import { answered, IMPOSSIBLE, statementsOf, type PlannedRequest } from './objects.ts';
import { type Numbers, RequestPlanner } from './request-planner.ts';

/** Longer than a paused process or a missing quorum can explain. */
const SLOW_MS = 7_000;

/**
 * The fraction of transactions before which a client moves to the next compute node. Any node can serve it.
 */
const HOPS = 0.2;

export interface ClientOptions {
  readonly name: string;
  /** The URLs of the compute nodes. */
  readonly urls: readonly string[];
  readonly usesSockets: boolean;
  readonly random: SeededRandom;
  readonly numbers: Numbers;
  readonly recorder: HistoryRecorder;
  /** Adds an event to the trial's log. */
  readonly log: (event: string) => void;
  readonly countCode: (code: string) => void;
  /** Reports a broken rule. */
  readonly report: (violation: string) => void;
  readonly isOver: () => boolean;
  /** Transactions begin only at multiples of this time, so that the clients of a light load still contend. */
  readonly beatMs?: number | undefined;
}

abstract class WorkloadClient {
  protected readonly options: ClientOptions;
  protected readonly planner: RequestPlanner;
  readonly #connections: readonly Connection[];
  #turn: number;
  /** The session's token: the highest LSN that the client has received. */
  #token = 0;
  /** The number of transactions acknowledged so far. */
  acknowledged = 0;

  constructor(options: ClientOptions) {
    this.options = options;
    const { urls, usesSockets, random, numbers, name } = options;
    this.planner = new RequestPlanner(random, numbers, name);
    this.#connections = urls.map(
      (url) => new Connection({ url: usesSockets ? url.replace(/^http/, 'ws') : url }),
    );
    this.#turn = random.below(urls.length);
  }

  async run(): Promise<void> {
    const { isOver, log, name, urls, random, beatMs } = this.options;
    while (!isOver()) {
      if (beatMs !== undefined) await sleep(beatMs - (performance.now() % beatMs));
      if (random.chance(HOPS)) this.#turn += 1;
      const [startMs, turn] = [performance.now(), this.#turn];
      await this.act();
      const tookMs = performance.now() - startMs;
      if (tookMs >= SLOW_MS)
        log(`client ${name} waited ${Math.round(tookMs)} ms at ${urls[turn % urls.length]}`);
    }
    for (const connection of this.#connections) connection.close();
  }

  protected abstract act(): Promise<void>;

  protected get connection(): Connection {
    return this.#connections[this.#turn % this.#connections.length] as Connection;
  }

  /** Runs one transaction with `perform`, and records it. */
  protected async transaction(
    isolation: Isolation,
    perform: (noted: OpenTransaction, connection: Connection) => Promise<Outcome>,
  ): Promise<void> {
    const { recorder, name, countCode } = this.options;
    const { connection } = this;
    connection.isolation = isolation;
    connection.minLsn = this.#token;
    connection.lsn = null;
    const noted = recorder.begin({ process: name, session: name, isolation, invokedAt: performance.now() });
    let outcome: Outcome;
    let code = '';
    try {
      outcome = await perform(noted, connection);
    } catch (error) {
      code = codeOf(error);
      outcome = error instanceof NotCommitted || isRefusal(code) ? 'failed' : 'unknown';
    }
    noted.end(outcome, performance.now());
    if (connection.lsn !== null) {
      this.#token = Math.max(this.#token, connection.lsn);
      // If the outcome is unknown, this LSN is only what the transaction saw, not the position of its own
      // MTR.
      if (outcome !== 'unknown') noted.at(connection.lsn);
    }
    if (outcome === 'ok') this.acknowledged += 1;
    else countCode(`${outcome} ${code === '' ? 'ROLLBACK' : code}`);
    if (code === '' || code === 'SQLITE_CONSTRAINT' || code === 'SQLITE_BUSY') return;
    this.#turn += 1;
    await sleep(20 + this.options.random.below(100));
  }

  /** Sends all statements in one request. */
  protected async inBatch(
    plan: readonly PlannedRequest[],
    mode: 'read' | 'write',
    { noted, connection, last }: { noted: OpenTransaction; connection: Connection; last?: InStatement },
  ): Promise<Outcome> {
    const statements = plan.map(statementsOf);
    const all = last === undefined ? statements.flat() : [...statements.flat(), last];
    let results: readonly ResultSet[];
    try {
      results = await connection.within(connection.db.batch(all, mode));
    } catch (error) {
      for (const planned of plan) if (planned.kind === 'write') noted.did(planned.operation);
      throw error;
    }
    let next = 0;
    for (const [place, planned] of plan.entries()) {
      next += statements[place]?.length ?? 0;
      if (planned.kind === 'write') noted.did(planned.operation);
      else if (planned.kind === 'read') noted.did(answered(planned.wanted, results[next - 1] as ResultSet));
    }
    return 'ok';
  }

  /** Sends the statements one after another, each in its own request. */
  protected async stepByStep(
    plan: readonly PlannedRequest[],
    mode: 'read' | 'write' | 'deferred' | 'concurrent',
    { noted, connection, isTaken }: { noted: OpenTransaction; connection: Connection; isTaken: boolean },
  ): Promise<Outcome> {
    let isCommitSent = false;
    let transaction: Transaction | null = null;
    let lsnOfReads: number | null = null;
    try {
      transaction = await connection.within(
        connection.db.transaction(mode === 'concurrent' ? 'deferred' : mode),
      );
      if (mode === 'concurrent')
        await connection.within(transaction.batch(['ROLLBACK', 'BEGIN CONCURRENT', 'SELECT 1']));
      for (const planned of plan) {
        if (planned.kind === 'write') noted.did(planned.operation);
        let result: ResultSet | null = null;
        for (const statement of statementsOf(planned))
          result = await connection.within(transaction.execute(statement));
        if (planned.kind === 'read') noted.did(answered(planned.wanted, result as ResultSet));
        lsnOfReads = connection.lsn;
        if (this.options.random.chance(0.1)) await sleep(this.options.random.below(30));
      }
      if (!isTaken) {
        await connection.within(transaction.rollback());
        return 'failed';
      }
      isCommitSent = true;
      await connection.within(transaction.commit());
      return 'ok';
    } catch (error) {
      // A conflict carries the LSN of the newer state that caused it, which the earlier reads did not see.
      if (codeOf(error).startsWith('SQLITE_BUSY')) connection.lsn = lsnOfReads;
      if (!isCommitSent) throw new NotCommitted(codeOf(error), error);
      throw error;
    } finally {
      transaction?.close();
    }
  }
}

/** Wraps an error that occurred before a commit was sent. */
class NotCommitted extends Error {
  readonly code: string;

  constructor(code: string, cause: unknown) {
    super(`not committed: ${code}`, { cause });
    this.code = code;
  }
}

export class Writer extends WorkloadClient {
  protected async act(): Promise<void> {
    const { random } = this.options;
    const kind = random.below(12);
    await this.transaction('strong', (noted, connection) => {
      if (kind < 6) return this.inBatch(this.planner.changes(), 'write', { noted, connection });
      if (kind === 6) return this.#impossible(noted, connection);
      if (kind < 9) return this.#alone(noted, connection);
      const mode = random.pick(['write', 'write', 'deferred', 'concurrent', 'concurrent'] as const);
      const isTaken = random.chance(0.75);
      return this.stepByStep(this.planner.changes(), mode, { noted, connection, isTaken });
    });
    if (random.chance(0.1)) await sleep(random.below(50));
  }

  /** Runs a transaction whose last statement breaks a constraint. */
  async #impossible(noted: OpenTransaction, connection: Connection): Promise<Outcome> {
    const outcome = await this.inBatch(this.planner.changes(), 'write', {
      noted,
      connection,
      last: IMPOSSIBLE,
    });
    this.options.report(
      `a transaction of ${this.options.name} was acknowledged although it breaks a constraint`,
    );
    return outcome;
  }

  /** Runs one statement in autocommit mode. */
  async #alone(noted: OpenTransaction, connection: Connection): Promise<Outcome> {
    const planned = this.planner.change();
    noted.did(planned.operation);
    for (const statement of statementsOf(planned)) await connection.within(connection.db.execute(statement));
    return 'ok';
  }
}

export class Reader extends WorkloadClient {
  protected async act(): Promise<void> {
    const { random } = this.options;
    const kind = random.below(10);
    // Most reads are strong, because that level guarantees the most.
    const isolation =
      this.connection.knowsLevels && random.chance(0.3)
        ? random.pick(['session', 'snapshot'] as const)
        : 'strong';
    await this.transaction(isolation, (noted, connection) => {
      if (kind < 7) return this.#alone(noted, connection);
      if (kind < 9) return this.inBatch(this.planner.looks(), 'read', { noted, connection });
      return this.stepByStep(this.planner.looks(), 'read', { noted, connection, isTaken: true });
    });
    await sleep(random.below(40));
  }

  async #alone(noted: OpenTransaction, connection: Connection): Promise<Outcome> {
    const planned = this.planner.look();
    const [statement] = statementsOf(planned) as [InStatement];
    noted.did(answered(planned.wanted, await connection.within(connection.db.execute(statement))));
    return 'ok';
  }
}

/**
 * A reader that never pauses, and sends only strong reads that read replicas serve themselves. It uses the
 * benchmarks' lean driver, because the client library would use more CPU than the cluster.
 */
export class EagerReader extends WorkloadClient {
  readonly #sockets = new Map<string, WsConnection>();

  override async run(): Promise<void> {
    await super.run();
    for (const socket of this.#sockets.values()) socket.close();
  }

  protected act(): Promise<void> {
    return this.transaction('strong', async (noted, connection) => {
      const planned = this.planner.look();
      const [statement] = statementsOf(planned) as [InStatement];
      noted.did(answered(planned.wanted, await connection.within(this.#request(connection.url, statement))));
      return 'ok';
    });
  }

  async #request(httpOrigin: string, statement: InStatement): Promise<ResultSet> {
    const socket =
      this.#sockets.get(httpOrigin) ??
      (await WsConnection.open({ httpOrigin, volume: 'main', authToken: null }));
    // A socket that fails or does not respond is not reused.
    this.#sockets.delete(httpOrigin);
    const { sql, args = [] } = typeof statement === 'string' ? { sql: statement } : statement;
    const stmt = {
      sql,
      args: Object.values(args).map((value) => ({ type: 'text', value })),
      want_rows: true,
    };
    const response = await socket
      .request(JSON.stringify({ type: 'execute', stream_id: 1, stmt }))
      .catch((error: unknown) => {
        socket.close();
        throw error;
      });
    if (this.#sockets.has(httpOrigin)) socket.close();
    else this.#sockets.set(httpOrigin, socket);
    const { cols, rows } = JSON.parse(response).response.result as {
      cols: { name: string }[];
      rows: { value?: string }[][];
    };
    return {
      rows: rows.map((row) => Object.fromEntries(cols.map(({ name }, i) => [name, row[i]?.value ?? null]))),
    } as ResultSet;
  }
}
