/** A plain SQLite database with a history of page changes, which the change decoder reads without a cluster. */
import { CatalogReader } from '../../../../compute-node/features/changes/decoder/catalog.ts';
import { LineProducer } from '../../../../compute-node/features/changes/decoder/line-producer.ts';
import type {
  DecoderOutput,
  DecoderTask,
  StreamStart,
} from '../../../../compute-node/features/changes/decoder/messages.ts';
import type { FetchPages } from '../../../../compute-node/features/changes/decoder/pages.ts';
import type { ChangeCursor } from '../../../../compute-node/features/changes/format/cursor.ts';
import type { ChangeEvent } from '../../../../compute-node/features/changes/format/events.ts';
import { parseLines } from '../../../../compute-node/features/changes/format/parse-lines.ts';
import { SqliteLibrary } from '../../../../compute-node/engine/worker/sqlite/sqlite-library.ts';
import { type Step, StepWriter } from '../../../../src/backup/steps.ts';
import { PAGE_SIZE_BYTES } from '../../../../src/base/limits.ts';
import type { Lsn, PageNumber, VolumeId } from '../../../../src/log/lsn.ts';
import { diffPage } from '../../../../src/log/page-diff.ts';
import { PlainDatabase } from '../diff/diff-database.ts';
import { testScratch } from '../../engine/test-scratch.ts';

let sharedCatalogs: Promise<CatalogReader> | null = null;

export class MemoryChanges {
  readonly database: PlainDatabase;
  readonly catalogs: CatalogReader;
  /** The pages of each state, by LSN. As in a volume, pages beyond the database's end keep their content. */
  readonly #states: (readonly Uint8Array[])[] = [[]];
  pagesFetched = 0;
  fetches = 0;

  static async open(): Promise<MemoryChanges> {
    sharedCatalogs ??= SqliteLibrary.load().then((lib) => new CatalogReader(lib));
    return new MemoryChanges(await PlainDatabase.open(), await sharedCatalogs);
  }

  private constructor(database: PlainDatabase, catalogs: CatalogReader) {
    this.database = database;
    this.catalogs = catalogs;
  }

  get cursor(): ChangeCursor {
    const lsn = (this.#states.length - 1) as Lsn;
    return { volume: 'v' as VolumeId, lsn, micros: lsn * 1_000, snapshot: null };
  }

  readonly fetch: FetchPages = (lsn, pages) => {
    this.fetches += 1;
    this.pagesFetched += pages.length;
    return pages.map((page) => this.#states[lsn]?.[page - 1] ?? null);
  };

  /** Runs the statements as one commit. */
  commit(sql: string): Step {
    this.database.run(sql);
    const bytes = this.database.bytes();
    const pages = [...(this.#states.at(-1) ?? [])];
    const changes = [];
    for (let at = 0; at < bytes.length; at += PAGE_SIZE_BYTES) {
      const index = at / PAGE_SIZE_BYTES;
      const data = bytes.subarray(at, at + PAGE_SIZE_BYTES);
      // A volume does not store the change counter.
      if (index === 0) data.fill(0, 24, 28).fill(0, 92, 96);
      const change = diffPage((index + 1) as PageNumber, pages[index] ?? null, data);
      if (change === null) continue;
      changes.push(change);
      pages[index] = data.slice();
    }
    this.#states.push(pages);
    return { lsn: this.cursor.lsn, micros: this.cursor.micros, changes };
  }

  /** Adds a state that shows the pages of an earlier one. The SQLite database stays as it is. */
  revertTo(lsn: number): DecoderTask {
    const from = this.cursor.lsn;
    this.#states.push(this.#states[lsn] ?? []);
    return this.jumpFrom(from, 'backtrack');
  }

  /** Returns the task that leads from an earlier state to the newest without records. */
  jumpFrom(lsn: number, cause: 'write' | 'backtrack' = 'write'): Extract<DecoderTask, { kind: 'jump' }> {
    const [before = [], after = []] = [this.#states[lsn], this.#states.at(-1)];
    const pages = Array.from({ length: Math.max(before.length, after.length) }, (_, index) => index + 1);
    const changed = pages.filter((page) => before[page - 1] !== after[page - 1]);
    return { kind: 'jump', cause, state: this.cursor, pages: Uint32Array.from(changed) };
  }

  stream(start: Partial<StreamStart> = {}): MemoryStream {
    const defaults = { volumeName: 'main', cursor: this.cursor, tables: null };
    const full: StreamStart = { kind: 'start', format: { kind: 'tidemark' }, ...defaults, ...start };
    return new MemoryStream(new LineProducer(full, this.catalogs, this.fetch, testScratch()));
  }
}

export class MemoryStream {
  readonly #producer: LineProducer;

  constructor(producer: LineProducer) {
    this.#producer = producer;
  }

  outputs(task: DecoderTask | Step): Generator<DecoderOutput> {
    return this.#producer.run(
      'kind' in task ? task : { kind: 'commits', steps: new StepWriter().add(task).bytes },
    );
  }

  events<Event = ChangeEvent>(task: DecoderTask | Step): Event[] {
    return [...this.outputs(task)].flatMap(({ bytes }) => [...parseLines<Event>(bytes)]);
  }
}
