/**
 * Finds and reads the pages that bring an embedded replica from an earlier state of a volume to the current
 * one. It reads from the storage nodes directly.
 *
 * Invariants
 * 1. An update has page 1, every page with a record that only one of the two states sees, and every page
 *    beyond the earlier size. The last matters because a page can return unchanged after a truncation.
 * 2. If the earlier state is unknown or no longer retained, the update has all pages.
 * 3. There is no update to a state whose schema a replica cannot parse (client-syntax.ts), or with an index that it
 *    may compute differently (libsql/unproven-indexes.ts).
 * 4. The pages have no unused bytes, and an update has each page in which other bytes are in use than before (live-pages.ts).
 */
import { isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import { type PageNumber, toPageNumber } from '../../../src/log/lsn.ts';
import { readEntries } from '../diff/identity/stored-schema.ts';
import { pagesBetween } from '../../timelines/changed-pages/pages-between.ts';
import { openLog } from '../../timelines/changed-pages/point-pages.ts';
import { LivePages } from '../../engine/database-file/live-pages.ts';
import {
  databasePages,
  LOCK_BYTE_PAGE,
  SCHEMA_COOKIE_AT,
  u32,
} from '../../engine/database-file/sqlite-header.ts';
import {
  type IndexChecks,
  type IndexSearch,
  type SearchScope,
  searchIndexes,
} from './libsql/unproven-indexes.ts';
import { sqleanCallsIn } from '../sqlean/catalog.ts';
import type { PastLog } from '../../log/read/io/past-log.ts';
import type { ComputeContext } from '../../timelines/context.ts';
import type { ResolvedPoint } from '../../timelines/point-in-time-resolver.ts';
import type { TimelinesOnNode } from '../../timelines/timelines.ts';
import type { Page, PageUpdate } from './api.ts';
import { refusalOf } from './client-syntax.ts';
import { pointOfPosition } from './position.ts';
import { rowsOnPages } from './rows-on-pages.ts';

export const PAGES_PER_READ = 64;
/** How long each read protects the state from garbage collection. A client may stall for half of that. */
const HOLD_MS = 10 * 60_000;

const MAX_CHECKED_SCHEMAS = 1_000;
const NEEDS_SQLEAN =
  "an embedded replica receives a schema that calls SQLean's functions; its local reads that need them fail unless it loads that extension";

/** Above this many changed pages, whole tables are searched for unproven indexes. */
const MAX_SEARCHED_PAGES = 256;

interface CheckedSchema {
  /** Null if replicas can read the schema. */
  readonly refusal: TidemarkError | null;
  /** The first search under this schema sets it. */
  indexes?: IndexChecks;
}

export type CheckedSchemas = Map<string, CheckedSchema>;

/** What a replica already has. */
export interface EarlierState {
  readonly databasePages: number;
  readonly changed: ReadonlySet<number>;
  readonly schemaKey?: string;
}

const NOTHING: EarlierState = { databasePages: 0, changed: new Set() };
const NO_PAGE = new Uint8Array();

export async function openPageUpdate(
  context: ComputeContext,
  current: ResolvedPoint,
  position: number | null,
  checked: CheckedSchemas,
  timelines: Pick<TimelinesOnNode, 'openPoint'>,
  owners: Map<string, number>,
): Promise<PageUpdate> {
  const { name, point } = current;
  const log = openLog(context, current);
  const reader = `embedded replica ${context.random.id(8)}`;
  const hold = async (forMs: number): Promise<void> =>
    (await context.volumes.current(name, point.volume))?.log.past.holdReadPoint(reader, point.lsn, forMs);
  const close = (): void => {
    void hold(0);
    void log.close();
  };
  const read = (pages: readonly PageNumber[]): Promise<readonly Page[]> => {
    void hold(HOLD_MS);
    return log.readPages(point.lsn, pages);
  };
  try {
    await hold(HOLD_MS);
    const first = await firstPage(log);
    const live = await LivePages.open(read, first ?? NO_PAGE, {
      get: (page) => owners.get(`${point.volume} ${page}`),
      set: (page, owner) => owners.set(`${point.volume} ${page}`, owner),
    });
    const earlier = await earlierState(context, current, position, live);
    const size = sizeOf(first);
    const { count, pages } = pagesToSend(earlier, size);
    if (first !== null) {
      const schema = await checkSchema(context, checked, current, first, read);
      await checkIndexes(schema, async (checks) => {
        // The replica's other rows have passed this search under the same schema.
        const isSmall = earlier.schemaKey === schemaKeyOf(current, first) && count <= MAX_SEARCHED_PAGES;
        const rows = isSmall ? rowsOnPages(await read([...pages()]), size) : null;
        return searchAt(context, timelines, current, { checks, rows });
      });
    }
    async function* readLive(): AsyncGenerator<readonly Page[]> {
      // The previous release would not send a cleared page again when it returns to use with its stored bytes.
      const mayClear = context.directory.level.hasNewFormats;
      for await (const stored of readAhead(pages(), read)) yield mayClear ? live.clean(stored) : stored;
    }
    return { databasePages: size, pageCount: count, read: readLive, close };
  } catch (error) {
    close();
    throw error;
  }
}

/** After a backtrack, which starts a run, one cookie can stand for another schema. */
function schemaKeyOf({ point }: ResolvedPoint, first: Uint8Array): string {
  return `${point.volume} ${point.run} ${u32(first, SCHEMA_COOKIE_AT)}`;
}

/** Applies invariant 3. */
async function checkSchema(
  { logger }: ComputeContext,
  checked: CheckedSchemas,
  current: ResolvedPoint,
  first: Uint8Array,
  read: (pages: readonly PageNumber[]) => Promise<readonly Page[]>,
): Promise<CheckedSchema> {
  const key = schemaKeyOf(current, first);
  let schema = checked.get(key);
  if (schema === undefined) {
    const readPages = async (pages: readonly number[]): Promise<(Uint8Array | null)[]> =>
      (await read(pages.map(toPageNumber))).map(({ data }) => (data.length === 0 ? null : data));
    const entries = await readEntries({ readPages });
    schema = { refusal: await refusalOf(entries) };
    // The protocol has no warnings, and a replica may never read what needs a function.
    const functions = sqleanCallsIn(entries.map(({ sql }) => sql));
    if (functions.length > 0)
      logger.log('warn', NEEDS_SQLEAN, { volume: current.name, functions: functions.join(', ') });
    if (checked.size >= MAX_CHECKED_SCHEMAS) checked.clear();
    checked.set(key, schema);
  }
  if (schema.refusal !== null) throw schema.refusal;
  return schema;
}

/** Applies invariant 3. It searches only if the schema is new, or if its indexes depend on the rows. */
async function checkIndexes(
  schema: CheckedSchema,
  search: (checks: IndexChecks | undefined) => Promise<IndexSearch>,
): Promise<void> {
  const known = schema.indexes;
  const { checks, unproven } =
    known?.rowChecks.length === 0 ? { checks: known, unproven: known.refusal } : await search(known);
  schema.indexes = checks;
  if (unproven === null) return;
  throw new TidemarkError('UNSUPPORTED', unproven, {
    nextStep: 'Drop it, or index a STORED column with that value instead, then sync again.',
  });
}

/** The engine of an open volume has the rows in its cache, but its result counts only if no commit has followed. */
async function searchAt(
  { volumes }: ComputeContext,
  timelines: Pick<TimelinesOnNode, 'openPoint'>,
  current: ResolvedPoint,
  scope: SearchScope,
): Promise<IndexSearch> {
  const { volume, lsn } = current.point;
  const open = await volumes.current(current.name, volume);
  if (open?.log.vdl === lsn) {
    const search = await searchIndexes(open.engine, 'read', scope);
    if (open.log.vdl === lsn) return search;
  }
  const { engine, release } = await timelines.openPoint(current);
  return searchIndexes(engine, 'read', scope).finally(release);
}

/** Applies invariant 1. The lock-byte page is left out, because SQLite never writes it. */
export function pagesToSend(
  earlier: EarlierState,
  size: number,
): { readonly count: number; readonly pages: () => Generator<PageNumber> } {
  const sharedSize = Math.max(1, Math.min(earlier.databasePages, size));
  const changed = Uint32Array.from(earlier.changed)
    .filter((page) => page > 1 && page <= sharedSize && page !== LOCK_BYTE_PAGE)
    .sort();
  const added = size - sharedSize - (sharedSize < LOCK_BYTE_PAGE && LOCK_BYTE_PAGE <= size ? 1 : 0);
  function* pages(): Generator<PageNumber> {
    yield toPageNumber(1);
    for (const page of changed) yield toPageNumber(page);
    for (let page = sharedSize + 1; page <= size; page += 1)
      if (page !== LOCK_BYTE_PAGE) yield toPageNumber(page);
  }
  return { count: 1 + changed.length + added, pages };
}

async function earlierState(
  context: ComputeContext,
  current: ResolvedPoint,
  position: number | null,
  live: LivePages,
): Promise<EarlierState> {
  const earlier = position === null ? null : await pointOfPosition(context, current, position);
  if (earlier === null) return NOTHING;
  const log = openLog(context, earlier);
  try {
    const [first, changed] = await Promise.all([firstPage(log), pagesBetween(context, earlier, current)]);
    if (first === null || changed === null) return NOTHING;
    const before = await LivePages.open((pages) => log.readPages(log.vdl, pages), first);
    const differing = await live.differingFrom(before, changed);
    return { databasePages: sizeOf(first), changed: differing, schemaKey: schemaKeyOf(earlier, first) };
  } catch (error) {
    if (isTidemarkError(error) && ['GONE', 'CUT', 'CORRUPT'].includes(error.code)) return NOTHING;
    throw error;
  } finally {
    void log.close();
  }
}

/** Returns null for a volume without pages. */
async function firstPage(log: PastLog): Promise<Uint8Array | null> {
  const [first] = await log.readPages(log.vdl, [toPageNumber(1)]);
  return first === undefined || first.data.length === 0 ? null : first.data;
}

function sizeOf(first: Uint8Array | null): number {
  return first === null ? 1 : Math.max(1, databasePages(first));
}

async function* readAhead(
  pages: Iterator<PageNumber>,
  read: (pages: readonly PageNumber[]) => Promise<readonly Page[]>,
): AsyncGenerator<readonly Page[]> {
  const readNext = (): Promise<readonly Page[]> | null => {
    const wanted: PageNumber[] = [];
    for (let next = pages.next(); next.done !== true; next = pages.next())
      if (wanted.push(next.value) === PAGES_PER_READ) break;
    if (wanted.length === 0) return null;
    const reading = read(wanted);
    // The error is thrown when the read is awaited, which never happens if the client disconnects.
    reading.catch(() => undefined);
    return reading;
  };
  for (let reading = readNext(); reading !== null;) {
    const following = readNext();
    yield await reading;
    reading = following;
  }
}
