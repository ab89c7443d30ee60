/**
 * Vector search through a compute node, beside the libsql package on an in-memory database in this process.
 * libSQL's own index is approximate and slow to build, so searches are compared with its exact scan, and its
 * index is built over a sample of the rows.
 */
import { PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import { WsConnection } from '../../drivers/ws.ts';
import { openPlain } from '../../plain-sqlite.ts';
import { untilAtRest } from '../../process-io.ts';
import type { Suite } from '../../suite.ts';
import { atLeast, atMost } from '../../target.ts';
import { Timings } from '../../timings.ts';

const DIMENSIONS = 384;
const K = 10;
const QUICK = { rows: 10_000, sampleRows: 300 };
const FULL = { rows: 100_000, sampleRows: 2_000 };
/** The first five or so run while V8 compiles the search, and must not decide the median. */
const QUERIES = 41;
const ROWS_PER_INSERT = 100;
/** Like real embeddings, the vectors lie around topics, so the nearest rows are close together. */
const TOPICS = 200;
const CREATE_INDEX = 'CREATE INDEX bench_vectors_near ON bench_vectors (libsql_vector_idx(v))';
const DROP_TABLE = 'DROP TABLE IF EXISTS bench_vectors';
const USED_PAGES = 'SELECT page_count - freelist_count FROM pragma_page_count, pragma_freelist_count';

/** Runs a statement and returns its first column. */
type Run = (sql: string) => Promise<readonly number[]>;

export const vectors: Suite = {
  name: 'vectors',
  about: 'searching and building a vector index, beside the libsql package',
  run: async (context) => {
    const { rows, sampleRows } = context.isQuick ? QUICK : FULL;
    const { own, target } = await context.cluster();
    const [connection, database] = [await WsConnection.open(target), openPlain(':memory:')];
    for (const open of [connection, database]) context.closeLater(() => void open.close());
    const ours: Run = async (sql) => (await connection.execute(sql)).map((row) => Number(row[0]?.value));
    const theirs: Run = async (sql) => {
      if (sql.startsWith('SELECT')) return (database.prepare(sql).raw().all() as number[][]).flat();
      database.exec(sql);
      return [];
    };
    const [build, theirBuild] = [`indexing ${rows} rows`, `libSQL, indexing ${sampleRows} rows`];
    const timings = new Timings();
    context.say(`Loading and indexing ${rows} vectors…`);
    const tableBytes = await growthOf(ours, () => load(ours, rows));
    const indexBytes = await growthOf(ours, () => timings.time(build, () => ours(CREATE_INDEX)));
    await load(theirs, rows);
    // The storage nodes are still applying the load's log, and would take the CPU from the searches.
    if (own !== null) await untilAtRest(own.storagePids);
    context.say('Searching…');
    let hits = 0;
    for (let i = 1; i <= QUERIES; i += 1) {
      const query = vectorLiteral(rows + i);
      const search = `SELECT id FROM vector_top_k('bench_vectors_near', ${query}, ${K})`;
      const found = await timings.time('vector_top_k', () => ours(search));
      await timings.time('scan', () => ours(scanSql(query)));
      const exact = await timings.time('libSQL, scan', () => theirs(scanSql(query)));
      hits += exact.filter((id) => found.includes(id)).length;
    }
    await ours(DROP_TABLE);
    await load(theirs, sampleRows);
    await timings.time(theirBuild, () => theirs(CREATE_INDEX));
    const relative = (step: string, to: string): number => timings.medianMs(step) / timings.medianMs(to);
    return timings.outcome(`Top ${K} of ${rows} × ${DIMENSIONS}`, [
      atMost(`top ${K}, to libSQL's exact scan`, 0.6, '×', relative('vector_top_k', 'libSQL, scan')),
      atLeast(`recall of the top ${K}`, 1, '', hits / QUERIES / K),
      atLeast(
        "speed of building the index, to libSQL's",
        50,
        '×',
        (relative(theirBuild, build) * rows) / sampleRows,
      ),
      atMost("index size, to the table's", 0.3, '×', indexBytes / tableBytes),
    ]);
  },
};

function scanSql(query: string): string {
  return `SELECT id FROM bench_vectors ORDER BY vector_distance_cos(v, ${query}) LIMIT ${K}`;
}

async function load(run: Run, rows: number): Promise<void> {
  await run(DROP_TABLE);
  await run(`CREATE TABLE bench_vectors (id INTEGER PRIMARY KEY, v F32_BLOB(${DIMENSIONS}))`);
  for (let first = 1; first <= rows; first += ROWS_PER_INSERT) {
    const values = Array.from(
      { length: ROWS_PER_INSERT },
      (_, i) => `(${first + i}, ${vectorLiteral(first + i)})`,
    );
    await run(`INSERT INTO bench_vectors VALUES ${values.join(',')}`);
  }
}

/** Returns the bytes that `work` adds to the database. */
async function growthOf(run: Run, work: () => Promise<unknown>): Promise<number> {
  const [before = 0] = await run(USED_PAGES);
  await work();
  const [after = 0] = await run(USED_PAGES);
  return (after - before) * PAGE_SIZE_BYTES;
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
