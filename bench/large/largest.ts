/**
 * Takes one volume, by default of two protection groups, through an import, queries, an update, a clone, a backtrack,
 * a restart of the cluster, a scan and the refill of a wiped node. Every result is compared with plain SQLite's.
 */
import { rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { MIB } from '../../src/base/limits.ts';
import { metric } from '../report.ts';
import type { SuiteContext, SuiteOutcome } from '../suite.ts';
import { type Cost, cpuMsOf, QUIET_SECONDS } from './cost-meter.ts';
import { openPlain, type PlainDatabase, valueIn } from './plain-sqlite.ts';
import { refillLastNode } from './refill.ts';
import { COLUMNS } from './statements.ts';
import { MB, NO_CACHE_FILE, requireScratch, StoredVolume, VOLUME } from './stored-volume.ts';

const GB = 1e9;
/** A protection group has 10.74 GB by default. With --quick, it has a hundredth of that. */
const FULL = { bytes: 11 * GB, computeArgs: [] };
const QUICK = { bytes: 0.11 * GB, computeArgs: ['--pg-pages=26214'] };
/** Four rows fill a page. A fifth of each is random, so a page compresses about four times. */
const ROW_BYTES = 1_024;
/** The file repeats these rows under new ids, which is fast. Pages are compressed singly, so no copy gains by it. */
const PATTERN_ROWS = 50_000;
/**
 * The compute node's temporary copy, and six compressed ones. The source file is gone before the first of those is
 * written.
 */
const DISK_FACTOR = 3;
const SCAN = `SELECT count(*) || ' ' || sum(id % 1009 * (amount + unicode(code) + unicode(substr(CAST(note AS BLOB), -1))))
  FROM event`;
const HEAD = [
  '',
  'seconds',
  'compute, MiB',
  'storage, MiB',
  'disk per node, GB',
  'CPU ms per MB',
  'of which compute',
  'compute RSS, MiB',
  'storage RSS, MiB',
];
/** The update changes one row in this many, all over the volume. */
const STEP = 1_000;

interface Source {
  readonly path: string;
  readonly sizeBytes: number;
  readonly digest: string;
  readonly update: string;
  /** Sums up some of the rows that the update changes, in both protection groups. */
  readonly sample: string;
  readonly before: string;
  readonly after: string;
}

export async function measureLargest(context: SuiteContext): Promise<SuiteOutcome> {
  const { bytes: usualBytes, computeArgs } = context.isQuick ? QUICK : FULL;
  const bytes = context.megabytes === null ? usualBytes : context.megabytes * MB;
  await requireScratch(context, bytes * DISK_FACTOR);
  const source = await writeSource(context, join(context.scratch, 'source.sqlite'), bytes);
  const options = { computeArgs: [...computeArgs, '--page-cache-bytes=256MiB'], env: NO_CACHE_FILE };
  const { rows, costs } = await StoredVolume.with(context, options, (volume) =>
    measure(context, volume, source),
  );
  return {
    tables: [
      {
        title: `A volume of ${(source.sizeBytes / GB).toFixed(2)} GB`,
        head: HEAD,
        rows,
        note: `Every result equals plain SQLite's. CPU time includes deferred work, and is divided by the volume's size.
Memory is the peak of the largest process, first without mapped files. Disk space is taken after the step.`,
      },
    ],
    targets: [],
    results: { sizeBytes: source.sizeBytes, rows, costs },
  };
}

function fill({ say }: SuiteContext, db: PlainDatabase, rows: number): void {
  db.exec(`PRAGMA page_size = 4096; PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF; PRAGMA temp_store = MEMORY;
    CREATE TABLE event (${COLUMNS});
    CREATE TEMP TABLE pattern AS WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ${PATTERN_ROWS})
    SELECT i, hex(randomblob(90)) AS code, printf('%.800c%015d', 'n', i * 7919) AS note FROM n`);
  for (let done = 0; done < rows; done += PATTERN_ROWS) {
    if (done % (20 * PATTERN_ROWS) === 0)
      say(`Writing a file: ${metric((done * ROW_BYTES) / GB)} of ${metric((rows * ROW_BYTES) / GB)} GB…`);
    db.exec(
      `INSERT INTO event SELECT ${done} + i, code, (${done} + i) % 997, note FROM pattern LIMIT ${rows - done}`,
    );
  }
  // A rollback needs a journal.
  db.exec('PRAGMA journal_mode = DELETE');
}

async function writeSource(context: SuiteContext, path: string, bytes: number): Promise<Source> {
  const rows = Math.ceil(bytes / ROW_BYTES);
  const everyId = (step: number): string =>
    `id IN (WITH RECURSIVE n(i) AS (SELECT ${rows} UNION ALL SELECT i - ${step} FROM n WHERE i > ${step}) SELECT i FROM n)`;
  const update = `UPDATE event SET amount = amount + 7 WHERE ${everyId(STEP)}`;
  const sample = `SELECT count(*) || ' ' || sum(id % 1009 * (amount + unicode(code))) FROM event WHERE ${everyId(100 * STEP)}`;
  const db = await openPlain(path);
  try {
    fill(context, db, rows);
    context.say('Running the queries in plain SQLite…');
    const [digest, before] = [valueIn(db, SCAN), valueIn(db, sample)];
    db.exec(`BEGIN; ${update}`);
    const after = valueIn(db, sample);
    db.exec('ROLLBACK');
    return { path, sizeBytes: statSync(path).size, digest, update, sample, before, after };
  } finally {
    db.close();
  }
}

async function measure(
  { say }: SuiteContext,
  volume: StoredVolume,
  source: Source,
): Promise<{ rows: string[][]; costs: Record<string, Cost> }> {
  const { admin, meter } = volume;
  const { sample, before, after } = source;
  const rows: string[][] = [];
  const costs: Record<string, Cost> = {};
  const record = async (name: string, measureIt: () => Promise<Cost>): Promise<void> => {
    say(`${name}…`);
    const cost = await measureIt();
    const { wallMs, compute, storage } = cost;
    const mebibytes = (bytes: number): string => (bytes / MIB).toFixed(0);
    const perMegabyte = (ms: number): string => metric(ms / (source.sizeBytes / MB));
    const cells = [
      (wallMs / 1_000).toFixed(2),
      ...[compute.heapBytes, storage.heapBytes].map(mebibytes),
      (volume.nodeBytes / GB).toFixed(2),
      (cost.isComplete ? '' : '>') + perMegabyte(cpuMsOf(cost)),
      perMegabyte(compute.cpuMs),
      ...[compute.residentBytes, storage.residentBytes].map(mebibytes),
    ];
    rows.push([name, ...cells]);
    costs[name] = cost;
    say(`  ${cells.map((cell, i) => `${HEAD[i + 1]}: ${cell}`).join('; ')}.`);
  };
  const step = (name: string, work: () => Promise<unknown>, quietSeconds = QUIET_SECONDS): Promise<void> =>
    record(name, () => meter.measure(work, quietSeconds));

  await meter.settle(1);
  await step('Import', () => admin.importFile(VOLUME, source.path, () => rmSync(source.path)));
  await step('Select of scattered rows', () => volume.expect(before, sample), 0);
  const { vdl } = await admin.volume(VOLUME);
  await step(`Update of one row in ${STEP}`, () => volume.run(source.update));
  await volume.expect(after, sample);
  await step('Clone, and the select on it', async () => {
    await admin.json('POST', '/-/clones', { source: VOLUME, name: 'copy' });
    await volume.expect(after, sample, 'copy');
  });
  await step('Backtrack to before the update, and the select', async () => {
    await admin.json('POST', `/-/volumes/${VOLUME}/backtrack`, { to: `lsn:${vdl}` });
    await volume.expect(before, sample);
  });
  await step('Restart of every process, and the select', async () => {
    await volume.restart();
    await volume.expect(before, sample);
  });
  await volume.expect(after, sample, 'copy');
  await step('Scan of every row', () => volume.expect(source.digest, SCAN), 1);
  await record('Refill of a wiped node', () => refillLastNode(volume));
  await volume.emptyCaches();
  await volume.expect(before, sample);
  await volume.expect(after, sample, 'copy');
  return { rows, costs };
}
