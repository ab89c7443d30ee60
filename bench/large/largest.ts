/**
 * Takes one volume of two protection groups of the default size through an import, queries, an update, a clone, a
 * backtrack and a restart of the cluster. Every result is compared with plain SQLite's.
 */
import { rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { MIB } from '../../src/base/limits.ts';
import type { SuiteContext, SuiteOutcome } from '../suite.ts';
import { openPlain, valueIn } from './plain-sqlite.ts';
import { restartStorage } from './restart.ts';
import { DIGEST, LONG_ROW_BYTES, writePlain } from './statements.ts';
import { requireScratch, StoredVolume, VALUE_FILES, VOLUME } from './stored-volume.ts';
import { watchMemory } from './watch.ts';

const GB = 1e9;
/** The file is 3% larger than `bytes`, and a protection group has 10.74 GB by default. With --quick, it has a hundredth of that. */
const FULL = { bytes: 10.7 * GB, computeArgs: [] };
const QUICK = { bytes: 0.107 * GB, computeArgs: ['--pg-pages=26214'] };
/** The file, and six copies that are partly compressed. */
const DISK_FACTOR = 6;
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
  const { bytes, computeArgs } = context.isQuick ? QUICK : FULL;
  await requireScratch(context, bytes * DISK_FACTOR);
  context.say(`Writing a file of ${bytes / GB} GB…`);
  const source = await writeSource(join(context.scratch, 'source.sqlite'), bytes);
  const options = { computeArgs: [...computeArgs, '--page-cache-bytes=256MiB'], env: VALUE_FILES };
  const rows = await StoredVolume.with(context, options, (volume) => measure(context, volume, source));
  return {
    tables: [
      {
        title: `A volume of ${(source.sizeBytes / GB).toFixed(2)} GB`,
        head: ['', 'seconds', 'compute, MiB', 'storage, MiB', 'disk per node, GB'],
        rows,
        note: "Every result equals plain SQLite's. Memory is the peak without mapped files, and disk space is taken after the step.",
      },
    ],
    targets: [],
    results: { sizeBytes: source.sizeBytes, rows },
  };
}

async function writeSource(path: string, bytes: number): Promise<Source> {
  const rows = await writePlain(path, bytes, LONG_ROW_BYTES);
  const everyId = (step: number): string =>
    `id IN (WITH RECURSIVE n(i) AS (SELECT ${rows} UNION ALL SELECT i - ${step} FROM n WHERE i > ${step}) SELECT i FROM n)`;
  const update = `UPDATE event SET amount = amount + 7 WHERE ${everyId(STEP)}`;
  const sample = `SELECT count(*) || ' ' || sum(id % 1009 * (amount + unicode(code))) FROM event WHERE ${everyId(100 * STEP)}`;
  const db = await openPlain(path);
  try {
    const [digest, before] = [valueIn(db, DIGEST), valueIn(db, sample)];
    db.exec(`BEGIN; ${update}`);
    const after = valueIn(db, sample);
    db.exec('ROLLBACK');
    return { path, sizeBytes: statSync(path).size, digest, update, sample, before, after };
  } finally {
    db.close();
  }
}

async function measure(context: SuiteContext, volume: StoredVolume, source: Source): Promise<string[][]> {
  const { admin, own } = volume;
  const { sample, before, after } = source;
  const rows: string[][] = [];
  const step = async (name: string, work: () => Promise<unknown>): Promise<void> => {
    context.say(`${name}…`);
    const { tookMs, computeBytes, storageBytes } = await watchMemory(own, work);
    const memory = [computeBytes, storageBytes].map((peak) => (peak / MIB).toFixed(0));
    const [seconds, diskGb] = [(tookMs / 1_000).toFixed(2), (volume.diskBytes / GB).toFixed(2)];
    rows.push([name, seconds, ...memory, diskGb]);
    context.say(`It took ${seconds} s, and ${memory.join(' and ')} MiB. A node has ${diskGb} GB on disk.`);
  };

  await step('Import', () => volume.import(source.path));
  rmSync(source.path);
  await step('Select of scattered rows', () => volume.expect(before, sample));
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
    await restartStorage(own);
    await own.restartCompute();
    await volume.expect(before, sample);
  });
  await volume.expect(after, sample, 'copy');
  await step('Scan of every row', () => volume.expect(source.digest));
  return rows;
}
