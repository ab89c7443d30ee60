/**
 * Simulates two threads of one volume's SQL engine over shared pages: a writer that offloads reads at random,
 * and a reader that runs them. While the reader waits for a page, other connections commit and VDL advances.
 * Every result must be the full contents at the read's own read point, exactly once, with an LSN that covers
 * it. No page may be requested below the lowest read point that was reported to the volume.
 */
import { strict as assert } from 'node:assert';
import type { SqlValue } from '../../../compute-node/engine/api.ts';
import { SharedPages } from '../../../compute-node/engine/cache/shared-pages.ts';
import { EngineCore } from '../../../compute-node/engine/worker/core.ts';
import type { Host } from '../../../compute-node/engine/worker/vfs/host.ts';
import { LongReads } from '../../../compute-node/engine/worker/scheduling/long-reads.ts';
import { SqliteLibrary } from '../../../compute-node/engine/worker/sqlite/sqlite-library.ts';
import type {
  FromWorker,
  OffloadedRead,
  PageResponse,
  ReadOutcome,
} from '../../../compute-node/engine/worker-messages.ts';
import { compiledSqlite } from '../sqlite/compiled-sqlite.ts';
import { CoreHarness, resultsOf, testLimits } from './core-harness.ts';
import { SeededRandom } from '../seeded-random.ts';
import { THREAD_FEATURES } from '../../../compute-node/features/thread-list.ts';

const ROWS = 300;
/** Output is sent in pieces of 64 KiB, and this padding makes a result span several. */
const PADDING = 'x'.repeat(400);
/** The timeouts are long, because the clock runs fast here. */
const LIMITS = { transactionTimeoutMs: 1e9, busyTimeoutMs: 1e9 };
const READ = 'SELECT id, v, length(pad), pad FROM t ORDER BY id';

export class ReaderScenario {
  readonly #random: SeededRandom;
  readonly #writer: CoreHarness;
  readonly #reader: EngineCore;
  readonly #connections: number[] = [];
  /** The values of all rows after each commit, by its LSN. */
  readonly #contents = new Map<number, string>();
  readonly #values: number[] = Array.from({ length: ROWS }, () => 0);
  /** The open transactions, with the LSN that each sees. */
  readonly #transactions = new Map<number, number>();
  #readPoint: number | null = null;
  #floor = 0;
  #outcome: ReadOutcome | null = null;
  #responses: PageResponse[] = [];
  #depth = 0;

  private constructor(random: SeededRandom, writer: CoreHarness, library: SqliteLibrary) {
    this.#random = random;
    this.#writer = writer;
    writer.onOffload = (read) => this.#run(read);
    const host: Host = {
      nowMs: () => writer.nowMs,
      vdl: () => writer.volume.vdl,
      isWritable: () => false,
      mtrBytesTaken: () => 0,
      wantUpdates: () => {},
      isInterrupted: () => false,
      post: (message) => this.#take(message),
      flush: () => {},
      takeMessages: () => {},
      nextPageResponse: () => this.#responses.shift() ?? null,
    };
    this.#reader = new EngineCore(library, host, {
      features: THREAD_FEATURES,
      limits: { ...testLimits, ...LIMITS },
      headLsn: writer.volume.headLsn,
      databaseName: 'test',
      readonlyReason: null,
      enforcesForeignKeys: true,
      pages: new SharedPages(writer.pages.buffers),
      role: 'reader',
    });
  }

  static async create(seed: number): Promise<ReaderScenario> {
    const random = new SeededRandom(seed);
    class SomeReads extends LongReads {
      override has(): boolean {
        return random.chance(0.5);
      }
    }
    const writer = await CoreHarness.create({
      limits: { ...LIMITS, pageCacheBytes: (8 + random.below(80)) * 4096 },
      longReads: new SomeReads(),
    });
    const scenario = new ReaderScenario(random, writer, await SqliteLibrary.load(await compiledSqlite()));
    scenario.#begin();
    return scenario;
  }

  step(): void {
    const random = this.#random;
    if (random.chance(0.2)) this.#writer.volume.hold();
    if (random.chance(0.3)) this.#writer.volume.release();
    // Some statements use up their time slice midway.
    this.#writer.tickMs = random.chance(0.3) ? 1 + random.below(6) : 0;
    const connection = random.pick(this.#connections);
    if (this.#transactions.has(connection)) {
      if (random.chance(0.6)) this.#read(connection);
      else this.#endTransaction(connection);
    } else if (random.chance(0.4)) {
      this.#write(connection);
    } else {
      if (random.chance(0.5)) this.#beginTransaction(connection);
      this.#read(connection);
    }
    this.#writer.tickMs = 0;
  }

  #begin(): void {
    for (let i = 0; i < 4; i += 1) this.#connections.push(this.#writer.connect());
    const [first] = this.#connections as [number];
    this.#writer.ok(
      first,
      'CREATE TABLE t (id INTEGER PRIMARY KEY, v INTEGER, pad TEXT)',
      `WITH RECURSIVE n(i) AS (VALUES (0) UNION ALL SELECT i + 1 FROM n WHERE i < ${ROWS - 1}) INSERT INTO t SELECT i, 0, '${PADDING}' FROM n`,
    );
    this.#noteContent();
  }

  #noteContent(): void {
    this.#contents.set(this.#writer.volume.headLsn, this.#values.join());
  }

  #commitAt(readPoint: number): number {
    return [...this.#contents.keys()].findLast((lsn) => lsn <= readPoint) ?? 0;
  }

  #contentAt(readPoint: number): string {
    return this.#contents.get(this.#commitAt(readPoint)) ?? '';
  }

  #write(connection: number): void {
    const id = this.#random.below(ROWS);
    const value = this.#random.below(1_000_000);
    const failed = this.#writer.errorOf(
      connection,
      `UPDATE t SET v = ${value} WHERE id IN (${id}, ${ROWS - 1 - id})`,
    );
    assert.equal(failed, null);
    this.#values[id] = value;
    this.#values[ROWS - 1 - id] = value;
    this.#noteContent();
  }

  #beginTransaction(connection: number): void {
    this.#writer.ok(connection, 'BEGIN');
    this.#transactions.set(connection, -1);
  }

  #endTransaction(connection: number): void {
    this.#writer.ok(connection, 'COMMIT');
    this.#transactions.delete(connection);
  }

  #read(connection: number): void {
    this.#readPoint = null;
    const run = this.#writer.startSteps(connection, READ);
    this.#writer.finish(run);
    const output = this.#writer.output(run);
    const [result] = resultsOf(output, 1);
    assert.equal(result?.error ?? null, null);
    const rows = result?.rows as SqlValue[][];
    const begun = this.#transactions.get(connection) ?? -1;
    const readPoint = begun >= 0 ? begun : (this.#readPoint ?? output.lsn);
    assert.equal(rows.map(([, v]) => v).join(), this.#contentAt(readPoint), `at LSN ${readPoint}`);
    assert.ok(output.lsn >= this.#commitAt(readPoint), 'the client got an LSN older than what it read');
    assert.ok(rows.every(([, , length, pad]) => Number(length) === PADDING.length && pad === PADDING));
    if (this.#transactions.has(connection)) this.#transactions.set(connection, readPoint);
  }

  /** Runs a read on the reader thread. Only the writer can serve reads above VDL. */
  #run(read: OffloadedRead): ReadOutcome {
    if (read.readPoint > this.#writer.volume.vdl) return 'refused';
    this.#readPoint = read.readPoint;
    this.#outcome = null;
    this.#depth += 1;
    this.#reader.accept({ kind: 'read', read });
    while (this.#outcome === null) {
      this.#reader.turn(1_000);
      const { bytes } = this.#writer.output(read.run);
      if (bytes === 0) continue;
      this.#writer.output(read.run).bytes = 0;
      this.#reader.accept({ kind: 'credit', connection: read.connection, run: read.run, bytes });
    }
    this.#depth -= 1;
    this.#writer.output(read.run).bytes = 0;
    this.#readPoint = read.readPoint;
    return this.#outcome;
  }

  #take(message: FromWorker): void {
    switch (message.kind) {
      case 'read-ended':
        this.#outcome = message.outcome;
        return;
      case 'fetch':
        if (this.#depth === 1) this.#meanwhile();
        assert.ok(
          message.at >= this.#floor,
          `a page asked for at ${message.at}, below the floor ${this.#floor}`,
        );
        this.#responses.push(this.#writer.answer(message));
        return;
      case 'failed':
        throw new Error(message.stack ?? message.message);
      default:
        this.#writer.take(message);
    }
  }

  /** Commits on another connection while the reader waits for a page. */
  #meanwhile(): void {
    const random = this.#random;
    if (random.chance(0.7)) return;
    this.#depth += 1;
    const connection = this.#writer.connect();
    this.#write(connection);
    this.#writer.disconnect(connection);
    if (random.chance(0.5)) this.#writer.volume.release();
    this.#writer.turn();
    this.#floor = Math.max(this.#floor, this.#writer.core.statistics.lowestReadPoint);
    this.#depth -= 1;
  }
}
