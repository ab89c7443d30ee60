/**
 * Vector search through a compute node, beside the libsql package on an in-memory database in this process.
 * libSQL's own index is approximate and slow to build, so searches are compared with its exact scan, and its
 * index is built over a sample of the rows.
 */
import { MIB, PAGE_SIZE_BYTES } from '../../src/base/limits.ts';
import { median } from '../contest.ts';
import { WsConnection } from '../drivers/ws.ts';
import { openPlain } from '../plain-sqlite.ts';
import { untilAtRest } from '../process-io.ts';
import type { Suite, SuiteContext } from '../suite.ts';
import { atLeast, atMost, ratio } from '../target.ts';

const DIMENSIONS = 384;
const K = 10;
const QUICK = { rows: 10_000, sampleRows: 300, queries: 7 };
const FULL = { rows: 100_000, sampleRows: 2_000, queries: 21 };
const WARM_UP_QUERIES = 3;
const ROWS_PER_INSERT = 100;
/** Like real embeddings, the vectors lie around topics, so the nearest rows are close together. */
const TOPICS = 200;
const CREATE_TABLE = `CREATE TABLE bench_vectors (id INTEGER PRIMARY KEY, v F32_BLOB(${DIMENSIONS}))`;
const CREATE_INDEX = 'CREATE INDEX bench_vectors_near ON bench_vectors (libsql_vector_idx(v))';
const DROP_TABLE = 'DROP TABLE IF EXISTS bench_vectors';
const USED_PAGES = 'SELECT page_count - freelist_count FROM pragma_page_count, pragma_freelist_count';

type Size = typeof FULL;
/** Runs a statement and returns its first column. */
type Run = (sql: string) => Promise<readonly number[]>;

interface Searches {
  readonly medianMs: number;
  readonly ids: readonly (readonly number[])[];
}

interface Build {
  readonly rows: number;
  readonly msPerRow: number;
  readonly tableBytes: number;
  readonly indexBytes: number;
}

export const vectors: Suite = {
  name: 'vectors',
  about: 'searching and building a vector index, beside the libsql package',
  run: async (context) => {
    const size = context.isQuick ? QUICK : FULL;
    const ours = await measureTidemark(context, size);
    const theirs = await measureLibsql(context, size);
    const recall = recallOf(ours.search, theirs.scan);
    const row = (name: string, searchMs: string, scan: Searches, build: Build): string[] => [
      name,
      searchMs,
      scan.medianMs.toFixed(1),
      String(build.rows),
      (build.msPerRow * 1_000).toFixed(0),
      (build.indexBytes / MIB).toFixed(1),
      (build.tableBytes / MIB).toFixed(1),
    ];
    return {
      tables: [
        {
          title: `Top ${K} of ${size.rows} × ${DIMENSIONS}, warm, median of ${size.queries} queries`,
          head: ['', 'vector_top_k ms', 'scan ms', 'indexed rows', 'build µs/row', 'index MiB', 'table MiB'],
          rows: [
            row('Tidemark', ours.search.medianMs.toFixed(1), ours.scan, ours.build),
            row('libSQL', '', theirs.scan, theirs.build),
          ],
        },
      ],
      targets: [
        atMost(
          `top ${K}, to libSQL's exact scan`,
          0.6,
          '×',
          ratio(ours.search.medianMs, theirs.scan.medianMs),
        ),
        atLeast(`recall of the top ${K}`, 1, '', recall),
        atLeast(
          "speed of building the index, to libSQL's",
          50,
          '×',
          ratio(theirs.build.msPerRow, ours.build.msPerRow),
        ),
        atMost("index size, to the table's", 0.3, '×', ratio(ours.build.indexBytes, ours.build.tableBytes)),
      ],
      results: { tidemark: ours, libsql: theirs, recall },
    };
  },
};

async function measureTidemark(
  context: SuiteContext,
  size: Size,
): Promise<{ build: Build; search: Searches; scan: Searches }> {
  const { own, target } = await context.cluster();
  const connection = await WsConnection.open(target);
  context.closeLater(() => connection.close());
  const run: Run = async (sql) => (await connection.execute(sql)).map((row) => Number(row[0]?.value));
  context.say(`loading and indexing ${size.rows} vectors…`);
  const build = await loadAndIndex(run, size.rows);
  // The storage nodes are still applying the load's log, and would take the CPU from a reader thread.
  if (own !== null) await untilAtRest(own.storagePids);
  context.say('searching…');
  const search = await timeSearches(
    run,
    size,
    (query) => `SELECT id FROM vector_top_k('bench_vectors_near', ${query}, ${K})`,
  );
  const scan = await timeSearches(run, size, scanSql);
  await run(DROP_TABLE);
  // libSQL is measured next, and needs the same quiet machine.
  if (own !== null) await untilAtRest(own.storagePids);
  return { build, search, scan };
}

async function measureLibsql(context: SuiteContext, size: Size): Promise<{ build: Build; scan: Searches }> {
  const database = openPlain(':memory:');
  context.closeLater(() => void database.close());
  const run: Run = async (sql) => {
    if (sql.startsWith('SELECT')) return (database.prepare(sql).raw().all() as number[][]).flat();
    database.exec(sql);
    return [];
  };
  context.say(`libSQL: scanning ${size.rows} vectors…`);
  await load(run, size.rows);
  const scan = await timeSearches(run, size, scanSql);
  context.say(`libSQL: indexing ${size.sampleRows} vectors…`);
  return { scan, build: await loadAndIndex(run, size.sampleRows) };
}

function scanSql(query: string): string {
  return `SELECT id FROM bench_vectors ORDER BY vector_distance_cos(v, ${query}) LIMIT ${K}`;
}

/** Fills a new table and returns its size in bytes. */
async function load(run: Run, rows: number): Promise<number> {
  await run(DROP_TABLE);
  await run(CREATE_TABLE);
  const before = await usedBytes(run);
  for (let first = 1; first <= rows; first += ROWS_PER_INSERT) {
    const values = Array.from(
      { length: ROWS_PER_INSERT },
      (_, i) => `(${first + i}, ${vectorLiteral(first + i)})`,
    );
    await run(`INSERT INTO bench_vectors VALUES ${values.join(',')}`);
  }
  return (await usedBytes(run)) - before;
}

async function loadAndIndex(run: Run, rows: number): Promise<Build> {
  const tableBytes = await load(run, rows);
  const before = await usedBytes(run);
  const startMs = performance.now();
  await run(CREATE_INDEX);
  const msPerRow = (performance.now() - startMs) / rows;
  return { rows, msPerRow, tableBytes, indexBytes: (await usedBytes(run)) - before };
}

async function usedBytes(run: Run): Promise<number> {
  return ((await run(USED_PAGES))[0] ?? 0) * PAGE_SIZE_BYTES;
}

async function timeSearches(
  run: Run,
  { rows, queries }: Size,
  sqlFor: (query: string) => string,
): Promise<Searches> {
  const times: number[] = [];
  const ids: (readonly number[])[] = [];
  for (let i = 1; i <= WARM_UP_QUERIES + queries; i += 1) {
    const sql = sqlFor(vectorLiteral(rows + i));
    const startMs = performance.now();
    ids.push(await run(sql));
    times.push(performance.now() - startMs);
  }
  return { medianMs: median(times.slice(WARM_UP_QUERIES)), ids };
}

function recallOf(found: Searches, exact: Searches): number {
  const hits = exact.ids.flatMap((ids, query) => ids.filter((id) => found.ids[query]?.includes(id)));
  return hits.length / exact.ids.flat().length;
}

/** Returns the same pseudo-random vector for the same number, as a blob literal. */
function vectorLiteral(number: number): string {
  const values = new Float32Array(DIMENSIONS);
  const topic = -1 - (number % TOPICS);
  for (let i = 0; i < DIMENSIONS; i += 1)
    values[i] = noise(topic * DIMENSIONS + i) + noise(number * DIMENSIONS + i);
  return `x'${Buffer.from(values.buffer).toString('hex')}'`;
}

/** Hashes an integer to a number between -1 and 1. */
function noise(seed: number): number {
  const mixed = Math.imul(seed ^ (seed >>> 16), 0x85eb_ca6b);
  const remixed = Math.imul(mixed ^ (mixed >>> 13), 0xc2b2_ae35);
  return (remixed ^ (remixed >>> 16)) / 2 ** 31;
}
