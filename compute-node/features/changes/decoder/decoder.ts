/**
 * Derives row and schema changes from pages. It stands at one state of a volume and advances step by step.
 * Records only save page reads: any page that is not cached is read from the storage nodes.
 *
 * Each generator must be exhausted before the next call.
 */
import { scaledToMemory } from '../../../../src/adapters/process-memory.ts';
import type { Step } from '../../../../src/backup/steps.ts';
import { badRequest } from '../../../../src/base/errors.ts';
import { PAGE_SIZE_BYTES } from '../../../../src/base/limits.ts';
import { applyChange } from '../../../../src/log/page-diff.ts';
import { CURSOR_TABLE } from '../../../../src/register/deployment.ts';
import { noSuchTable } from '../../diff/missing-table.ts';
import { type RowFates, readFates } from '../../../engine/database-file/row-fates.ts';
import { HEADER_BYTES, SCHEMA_COOKIE_AT, u32 } from '../../../engine/database-file/sqlite-header.ts';
import type { ScratchSpace } from '../../../engine/scratch/scratch-space.ts';
import { foldName, isInternalName, isSameName } from '../../../engine/sql/names.ts';
import { rawColumnOf, whyHidden } from '../../../engine/sql/raw-indexes.ts';
import type { SnapshotPath } from '../format/cursor.ts';
import type { DecodedChange } from '../format/encoder.ts';
import { type Catalog, type CatalogReader, EMPTY_CATALOG } from './catalog.ts';
import { changedRows, haveSameKey, MAX_MOVED_BYTES } from './changed-rows.ts';
import { DirtyPageFinder, type DirtyPages } from './dirty-pages.ts';
import { fatedRows } from './fated-rows.ts';
import { CachedPages, FETCH_PAGES, type FetchPages, PagesAfter, pageCount, type StepPages } from './pages.ts';
import { decodeRow } from './records.ts';
import {
  counterEvents,
  headerEvents,
  readCounters,
  SEQUENCES,
  type StreamedSchema,
  schemaEvents,
} from './schema-events.ts';
import { allCells, cellsFrom, TreeCursor } from './tree-cursor.ts';

export interface DecoderOptions {
  readonly catalogs: CatalogReader;
  readonly fetch: FetchPages;
  readonly scratch: ScratchSpace;
  /** The state to start from. */
  readonly lsn: number;
  /** The tables to stream, or null for all except shadow tables. */
  readonly tables: readonly string[] | null;
  /** If true, shadow tables are streamed too, and every row that has a rowid is identified by it or by its fate. */
  readonly isPhysical?: boolean;
  /** If true, raw indexes are not streamed (engine/sql/raw-indexes.ts). */
  readonly isOfClone?: boolean;
  readonly maxMovedBytes?: number;
}

/** For a row, `path` returns the position from which a resumed snapshot would begin with that row. */
export type SnapshotItem = readonly [path: (() => SnapshotPath) | null, change: DecodedChange];

/** A commit with more records would evict the pages that they apply to, so its pages are read instead. */
const MAX_APPLIED_RECORDS = 768;
const NO_SCHEMA: StreamedSchema = { catalog: EMPTY_CATALOG, objects: [], tables: new Map() };

export class ChangeDecoder {
  readonly #options: DecoderOptions;
  readonly #pages: CachedPages;
  #schema: StreamedSchema;
  #finder: DirtyPageFinder;

  constructor(options: DecoderOptions) {
    this.#options = options;
    this.#pages = new CachedPages(options.fetch, options.lsn);
    this.#schema = this.#streamed(options.catalogs.read(this.#pages, EMPTY_CATALOG));
    this.#finder = finderFor(this.#schema);
    const { catalog } = this.#schema;
    for (const name of catalog.tables.keys()) {
      if (this.#isHidden(catalog, name) && options.tables?.some((named) => isSameName(named, name)))
        throw badRequest(whyHidden(name), { nextStep: 'Name the tables with the indexed rows instead.' });
    }
  }

  /** Throws BAD_REQUEST unless each named table exists now and has rows of its own. */
  requireTables(names: readonly string[], volumeName: string): void {
    const { catalog, tables } = this.#schema;
    for (const name of names) {
      const isNamed = (other: string): boolean => isSameName(other, name);
      if ([...tables.keys()].some(isNamed)) continue;
      if (!catalog.objects.some((object) => isNamed(object.name) && isNamed(object.table)))
        throw noSuchTable(name, catalog.tables.keys(), `volume '${volumeName}'`);
      throw badRequest(`'${name}' is a view or a virtual table, and stores no rows itself`, {
        nextStep: 'Name the tables that it reads, or its shadow tables.',
      });
    }
  }

  /** Throws BAD_REQUEST unless the snapshot has this path. */
  requirePath(path: SnapshotPath): void {
    if (path.length > 0) this.#seek(path);
  }

  /** Yields the schema and all rows of the current state, or those from `path` on. */
  *snapshot(path: SnapshotPath): Generator<SnapshotItem> {
    const pages = this.#pages;
    const resumed = path.length === 0 ? null : this.#seek(path);
    if (resumed === null) {
      for (const event of schemaEvents(NO_SCHEMA, this.#schema)) yield [null, event];
      if (this.#options.tables === null)
        for (const event of headerEvents(new Uint8Array(PAGE_SIZE_BYTES), pages.read(1))) yield [null, event];
      for (const event of counterEvents(new Map(), readCounters(pages, this.#schema))) yield [null, event];
    }
    for (const table of this.#schema.tables.values()) {
      if (resumed !== null && table.name < resumed.name) continue;
      const { rootPage } = table.tree;
      const cursor =
        table.name === resumed?.name ? resumed.cursor : new TreeCursor(pages, rootPage, () => true);
      const here = (): SnapshotPath => [rootPage, ...cursor.path];
      for (const cell of cellsFrom(cursor))
        yield [here, { kind: 'row', before: null, after: decodeRow(pages, table, cell) }];
    }
  }

  /** Reads ahead for `steps[from]` and later commits, if that one needs a page that is not cached. */
  prefetch(steps: readonly Step[], from: number): void {
    if (steps[from]?.changes.every(({ page }) => this.#pages.has(page)) !== false) return;
    const pages = new Set<number>();
    for (let index = from; index < steps.length && pages.size < FETCH_PAGES; index += 1)
      for (const { page } of steps[index]?.changes.slice(0, MAX_APPLIED_RECORDS) ?? [])
        if (!this.#pages.has(page)) pages.add(page);
    this.#pages.prefetch([...pages]);
  }

  commit({ lsn, changes }: Step): Generator<DecodedChange> {
    if (changes.length > MAX_APPLIED_RECORDS)
      return this.jump(lsn, new Set(changes.map(({ page }) => page)), true);
    const own = new CachedPages(this.#options.fetch, lsn);
    const changed = new Set<number>();
    for (const change of changes) {
      const base =
        change.kind === 'image' ? null : (changed.has(change.page) ? own : this.#pages).read(change.page);
      own.put(change.page, applyChange(base, change));
      changed.add(change.page);
    }
    return this.#advance(own, changed, false, true);
  }

  /** Advances to a state that differs at most in the `changed` pages. `isCommit` if one commit wrote them. */
  jump(lsn: number, changed: ReadonlySet<number>, isCommit = false): Generator<DecodedChange> {
    return this.#advance(new CachedPages(this.#options.fetch, lsn), changed, true, isCommit);
  }

  *#advance(
    own: CachedPages,
    changed: ReadonlySet<number>,
    isJump: boolean,
    isCommit: boolean,
  ): Generator<DecodedChange> {
    const pages = { before: this.#pages, after: new PagesAfter(this.#pages, own, changed), changed };
    const before = this.#schema;
    if (changed.has(1)) {
      const [old, now] = [pages.before.read(1), pages.after.read(1)];
      // Two branches of a volume can have different schemas under the same cookie.
      if (isJump || mayHaveOtherSchema(old, now)) this.#readSchema(pages);
      if (this.#schema !== before) yield* schemaEvents(before, this.#schema);
      if (this.#options.tables === null) yield* headerEvents(old, now);
    }
    const fates =
      isCommit && this.#options.isPhysical === true
        ? readFates(pages.after, changed, pageCount(pages.after))
        : [];
    yield* this.#changes(pages, this.#finder.find(pages, isJump), before, this.#schema, fates);
    this.#pages.advance(own, changed);
  }

  *#changes(
    pages: StepPages,
    dirty: DirtyPages,
    before: StreamedSchema,
    after: StreamedSchema,
    allFates: RowFates,
  ): Generator<DecodedChange> {
    const isSameSchema = before === after;
    if (isSameSchema && dirty.trees.size === 0 && allFates.length === 0) return;
    const sequences = after.catalog.tables.get(SEQUENCES)?.tree;
    if (!isSameSchema || (sequences !== undefined && dirty.trees.has(sequences)))
      yield* counterEvents(readCounters(pages.before, before), readCounters(pages.after, after));
    const { scratch, maxMovedBytes = scaledToMemory(MAX_MOVED_BYTES) } = this.#options;
    for (const table of after.tables.values()) {
      const fates = allFates === 'unknown' ? allFates : allFates.find(([name]) => name === table.name)?.[1];
      if (isSameSchema && !dirty.trees.has(table.tree) && fates === undefined) continue;
      const old = before.tables.get(table.name);
      if (old !== undefined && haveSameKey(old, table)) {
        const step = { pages, dirty, before: old, after: table, maxMovedBytes, scratch };
        yield* fates === undefined ? changedRows(step) : fatedRows(step, fates);
        continue;
      }
      for (const cell of allCells(pages.after, table.tree.rootPage))
        yield { kind: 'row', before: null, after: decodeRow(pages.after, table, cell) };
    }
  }

  #readSchema({ after }: StepPages): void {
    const known = this.#schema.catalog;
    const catalog = this.#options.catalogs.read(after, known);
    const fingerprint = ({ objects, trees }: Catalog): string => JSON.stringify([objects, trees]);
    if (fingerprint(catalog) === fingerprint(known)) return;
    this.#schema = this.#streamed(catalog);
    this.#finder = finderFor(this.#schema);
  }

  #streamed(catalog: Catalog): StreamedSchema {
    const named = this.#options.tables?.map(foldName) ?? null;
    const { isPhysical = false } = this.#options;
    const isStreamed = (name: string): boolean =>
      !isInternalName(name) &&
      name !== CURSOR_TABLE &&
      !this.#isHidden(catalog, name) &&
      (named?.includes(foldName(name)) ?? (isPhysical || catalog.tables.get(name)?.isShadow !== true));
    const tables = [...catalog.tables]
      .filter(([name]) => isStreamed(name))
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .map(
        ([name, table]) =>
          [name, isPhysical && table.tree.kind === 'rowid' ? { ...table, key: [] } : table] as const,
      );
    return {
      catalog,
      objects: catalog.objects.filter(({ table }) => isStreamed(table)),
      tables: new Map(tables),
    };
  }

  #isHidden({ tables }: Catalog, name: string): boolean {
    return (
      this.#options.isOfClone === true && tables.get(name)?.isShadow === true && rawColumnOf(name) !== null
    );
  }

  #seek([rootPage, ...positions]: SnapshotPath): { readonly name: string; readonly cursor: TreeCursor } {
    const table = [...this.#schema.catalog.tables.values()].find(({ tree }) => tree.rootPage === rootPage);
    const cursor = table === undefined ? null : new TreeCursor(this.#pages, table.tree.rootPage, () => true);
    if (table !== undefined && cursor?.seek(positions) === true) return { name: table.name, cursor };
    throw badRequest('the cursor names no row of its snapshot', {
      nextStep: 'Pass a cursor exactly as the stream sent it.',
    });
  }
}

function finderFor({ catalog, tables }: StreamedSchema): DirtyPageFinder {
  const sequences = catalog.tables.get(SEQUENCES);
  const streamed = [...tables.values(), ...(sequences === undefined ? [] : [sequences])];
  return new DirtyPageFinder(
    catalog.trees,
    streamed.map(({ tree }) => tree),
  );
}

/** An import replaces the schema, whose root is in page 1, and may keep the cookie. */
function mayHaveOtherSchema(before: Uint8Array, after: Uint8Array): boolean {
  if (u32(before, SCHEMA_COOKIE_AT) !== u32(after, SCHEMA_COOKIE_AT)) return true;
  return Buffer.compare(before.subarray(HEADER_BYTES), after.subarray(HEADER_BYTES)) !== 0;
}
