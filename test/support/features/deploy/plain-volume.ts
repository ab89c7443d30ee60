/**
 * A volume without threads or storage nodes: the file after each commit, connections in plain SQLite, and the real
 * change decoder. Each connection works on its own copy, so only one may write at a time.
 */
import { CatalogReader } from '../../../../compute-node/features/changes/decoder/catalog.ts';
import { LineProducer } from '../../../../compute-node/features/changes/decoder/line-producer.ts';
import type { DecoderOutput, ToDecoder } from '../../../../compute-node/features/changes/decoder/messages.ts';
import { NetChanges, type ReadOptions } from '../../../../compute-node/features/changes/net-changes.ts';
import {
  type BatchEvent,
  type ConnectOptions,
  type EngineConnection,
  type RunOptions,
  SqlFailure,
  type Step,
} from '../../../../compute-node/engine/api.ts';
import { fatePages } from '../../../../compute-node/engine/database-file/row-fates.ts';
import { FateLog } from '../../../../compute-node/features/fates/fate-log.ts';
import { configureForApplier } from '../../../../compute-node/engine/worker/handle/open-connection.ts';
import type { DurableEnd } from '../../../../compute-node/log/read/durable-end.ts';
import { PAGE_SIZE_BYTES } from '../../../../src/base/limits.ts';
import type { Lsn, PageNumber, VolumeId } from '../../../../src/log/lsn.ts';
import type { VolumeState } from '../../../../src/register/deployment.ts';
import { differingPages, type PlainDatabase } from '../diff/diff-database.ts';
import { databaseFrom } from '../diff/plain-merge.ts';
import { testScratch } from '../../engine/test-scratch.ts';

let catalogs: CatalogReader | undefined;

export class PlainVolume {
  /** The file at each LSN. */
  readonly states: Uint8Array[];
  /** False stands for a volume without a deployment, or for a compute node of release 0.4.0. */
  recordsFates = false;
  readonly #fatePages = new Map<number, ReadonlyMap<number, Uint8Array>>();
  readonly #backtracks = new Set<number>();

  constructor(file: Uint8Array) {
    this.states = [file];
  }

  get file(): Uint8Array {
    return this.states.at(-1) as Uint8Array;
  }

  get end(): VolumeState {
    return stateAt(this.states.length - 1);
  }

  /** Runs a client's script as one commit, with foreign keys on. */
  async commit(script: string): Promise<void> {
    const database = await databaseFrom(this.file, 'PRAGMA foreign_keys = ON');
    const log = new FateLog(database.lib, database.db);
    try {
      if (this.recordsFates) log.readKeys((sql) => database.rows(sql));
      database.run(script);
      const [file, fates] = [database.bytes(), log.fates()];
      this.append(file, fates.length > 0 ? fatePages(fates, file.length / PAGE_SIZE_BYTES) : new Map());
    } finally {
      log.close();
      database.close();
    }
  }

  /** Adds a commit that leads to `file`, and that has written some pages after its end. */
  append(file: Uint8Array, pagesAfterEnd: ReadonlyMap<number, Uint8Array>): void {
    this.#fatePages.set(this.states.push(file) - 1, pagesAfterEnd);
  }

  backtrack(lsn: number): void {
    this.#backtracks.add(this.states.push(this.states[lsn] as Uint8Array) - 1);
  }

  async connect(
    { readonly, isApplier }: ConnectOptions,
    lsn: number = this.end.lsn,
  ): Promise<EngineConnection> {
    let own = this.states[lsn] as Uint8Array;
    const database = await databaseFrom(own, '');
    if (isApplier === true) configureForApplier(database.lib, database.db);
    const onRest = (): void => {
      const file = readonly ? own : database.bytes();
      if (Buffer.compare(file, own) !== 0) this.states.push(file);
      own = file;
    };
    return new PlainConnection(database, onRest) as unknown as EngineConnection;
  }

  /** Reads the changes after `from`, as a deployment's follow loop does. */
  async readChanges(from: VolumeState, options: ReadOptions, end = this.end): Promise<VolumeState> {
    const database = await databaseFrom(null, '');
    catalogs ??= new CatalogReader(database.lib);
    database.close();
    const start = {
      ...({
        kind: 'start',
        volumeName: 'main',
        tables: null,
        format: { kind: 'replay' },
      } as const),
      cursor: { ...from, volume: 'v' as VolumeId, snapshot: null },
    };
    const producer = new LineProducer(
      start,
      catalogs,
      (lsn, pages) => pages.map((page) => this.#page(lsn, page)),
      testScratch(),
    );
    let outputs: Iterator<DecoderOutput> = producer.run(start);
    const request = async (message: ToDecoder): Promise<DecoderOutput> => {
      if (message.kind !== 'more') outputs = producer.run(message);
      return outputs.next().value;
    };
    const commits = {
      position: from,
      next: async () => {
        const { lsn } = commits.position;
        const [before, after] = this.states.slice(lsn) as [Uint8Array, Uint8Array];
        commits.position = stateAt(lsn + 1);
        const cause = this.#backtracks.has(lsn + 1) ? 'backtrack' : 'write';
        const written = [...differingPages(before, after), ...(this.#fatePages.get(lsn + 1)?.keys() ?? [])];
        const pages = new Set(written as PageNumber[]);
        return [{ kind: 'jump', cause, state: commits.position, pages }] as const;
      },
    };
    const pages = { read: () => Promise.reject(new Error('the decoder reads pages itself')), stop: () => {} };
    const changes = new NetChanges({ commits, pages, thread: { request }, onClosed: async () => {} });
    return changes.read({ lsn: end.lsn } as DurableEnd, options);
  }

  #page(lsn: number, page: number): Uint8Array | null {
    const data =
      this.#fatePages.get(lsn)?.get(page) ??
      this.states[lsn]?.slice((page - 1) * PAGE_SIZE_BYTES, page * PAGE_SIZE_BYTES);
    return data === undefined || data.length === 0 ? null : data;
  }
}

function stateAt(lsn: number): VolumeState {
  return { lsn: lsn as Lsn, micros: lsn };
}

class PlainConnection {
  readonly hasEnded = false;
  readonly #database: PlainDatabase;
  readonly #onRest: () => void;

  constructor(database: PlainDatabase, onRest: () => void) {
    this.#database = database;
    this.#onRest = onRest;
  }

  get isAutocommit(): boolean {
    return this.#database.lib.sqlite3.capi.sqlite3_get_autocommit(this.#database.db) !== 0;
  }

  /** A step's condition is either that the previous one succeeded, or that a transaction is open. */
  async run(steps: readonly Step[], { onEvent }: RunOptions): Promise<void> {
    let hasSucceeded = true;
    for (const [step, { statement, condition }] of steps.entries()) {
      if (condition !== null && (condition.kind === 'ok' ? !hasSucceeded : this.isAutocommit)) continue;
      const events = this.#eventsOf(step, statement);
      hasSucceeded = events.length > 1;
      for (const event of events) await onEvent(event);
    }
    if (this.isAutocommit) this.#onRest();
  }

  async describe(sql: string): Promise<{ readonly columns: readonly { readonly name: string }[] }> {
    const { lib, db } = this.#database;
    const { capi } = lib.sqlite3;
    lib.withString(sql, (at, length) => lib.c.sqlite3_prepare_v3(db, at, length, 0, lib.out, 0));
    const statement = lib.pointer(lib.out);
    const columns = Array.from({ length: capi.sqlite3_column_count(statement) }, (_, at) => ({
      name: capi.sqlite3_column_name(statement, at),
    }));
    capi.sqlite3_finalize(statement);
    return { columns };
  }

  async close(): Promise<void> {
    this.#database.close();
  }

  #eventsOf(step: number, { sql, args }: Step['statement']): readonly BatchEvent[] {
    const { capi } = this.#database.lib.sqlite3;
    try {
      const rows = this.#database.rows(sql, args);
      const affectedRows = capi.sqlite3_changes(this.#database.db);
      return [
        { kind: 'step-begin', step, columns: [] },
        { kind: 'rows', rows },
        { kind: 'step-end', step, affectedRows },
      ] as unknown as BatchEvent[];
    } catch (thrown) {
      if (thrown instanceof SqlFailure) throw thrown;
      const code = capi.sqlite3_js_rc_str(capi.sqlite3_errcode(this.#database.db) & 0xff) ?? 'SQLITE_ERROR';
      const message = (thrown as Error).message.replace(`: ${sql.slice(0, 200)}`, '');
      return [{ kind: 'step-error', step, error: { code, extendedCode: null, message, offset: null } }];
    }
  }
}
