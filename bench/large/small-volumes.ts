/** Compares the disk space of many small volumes between two releases. A file for each would waste most of a block. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { inParallel } from '../many-volumes.ts';
import { metric } from '../report.ts';
import type { SuiteContext, SuiteOutcome } from '../suite.ts';
import { atMost, ratio } from '../target.ts';
import { type Source, schemaOf, writeSource } from './data-set.ts';
import { insertOrders, ORDERS } from './orders.ts';
import { openPlain, valueIn } from './plain-sqlite.ts';
import { KEPT_RATIO, LIKE_UP, MB, StoredVolume } from './stored-volume.ts';

const VOLUMES = { usual: 200, quick: 24 };
/** The bytes of rows. Each size is imported into some volumes, and inserted by one statement into as many. */
const SIZES = [2_000, 6_000, 20_000, 50_000, 120_000, 300_000];
const AT_ONCE = 4;
const CHECK = "SELECT count(*) || ' ' || sum(cents + length(remark)) FROM orders";
/** A restart turns LevelDB's uncompressed write-ahead logs into tables. */
const MOMENTS = { writtenBytes: 'when idle', restartedBytes: 'after a restart' } as const;

interface Content {
  readonly source: Source;
  /** The statements that make the volume, or null if it is imported. */
  readonly sql: readonly string[] | null;
  readonly expected: string;
}

type Space = Record<keyof typeof MOMENTS, number>;

export async function measureSmallVolumes(context: SuiteContext): Promise<SuiteOutcome> {
  const count = context.isQuick ? VOLUMES.quick : VOLUMES.usual;
  const kinds = await writeContents(context);
  const contents = Array.from({ length: count }, (_, i) => kinds[i % kinds.length]!);
  // Nothing is timed, so the releases work at the same time.
  const spaces = await StoredVolume.withEach(context, LIKE_UP, (clusters) =>
    Promise.all(clusters.map(async (one) => ({ name: one.name, ...(await fill(context, one, contents)) }))),
  );
  for (const { source } of kinds) rmSync(source.path, { force: true });
  const sizeBytes = contents.reduce((sum, { source }) => sum + source.sizeBytes, 0);
  const moments = Object.entries(MOMENTS) as [keyof Space, string][];
  return {
    tables: [
      {
        title: `Disk space of ${count} small volumes with ${metric(sizeBytes / MB)} MB in all, in MB per node`,
        head: ['', ...spaces.map(({ name }) => name)],
        rows: moments.map(([field, when]) => [when, ...spaces.map((space) => metric(space[field] / MB))]),
        note: 'Half of the volumes are imported, and half are made with SQL. Space is in whole blocks, without the journal.',
      },
    ],
    targets: moments.map(([field, when]) =>
      atMost(
        `disk space of small volumes ${when}, relative to ${context.beside ?? 'another release'}`,
        KEPT_RATIO,
        '×',
        ratio(spaces[0]?.[field], spaces[1]?.[field]),
      ),
    ),
    results: { small: { count, sizeBytes, spaces } },
  };
}

async function writeContents({ scratch }: SuiteContext): Promise<readonly Content[]> {
  const set = { ...ORDERS, tables: [ORDERS.tables[0]] as const };
  const contents: Content[] = [];
  for (const bytes of SIZES) {
    const source = await writeSource(set, join(scratch, `small-${bytes}.sqlite`), bytes);
    const made = [...schemaOf(set), insertOrders('orders', 1, source.rows)];
    for (const sql of [null, made]) {
      const db = await openPlain(sql === null ? source.path : ':memory:');
      db.exec(sql?.join(';') ?? '');
      contents.push({ source, sql, expected: valueIn(db, CHECK) });
      db.close();
    }
  }
  return contents;
}

async function fill(
  { say }: SuiteContext,
  cluster: StoredVolume,
  contents: readonly Content[],
): Promise<Space> {
  const { admin, meter, name } = cluster;
  say(`Making ${contents.length} small volumes in ${name}…`);
  await meter.measure(() =>
    inParallel(AT_ONCE, 0, contents.length, async (i) => {
      const [volume, { source, sql }] = [`small-${i}`, contents[i]!];
      if (sql === null) return admin.importFile(volume, source.path);
      await admin.json('POST', '/-/volumes', { name: volume });
      for (const text of sql) await cluster.run(text, volume);
    }),
  );
  const writtenBytes = cluster.nodeBytes;
  say(`Restarting ${name}, and comparing the volumes with plain SQLite…`);
  await meter.measure(() => cluster.own.restart());
  const restartedBytes = cluster.nodeBytes;
  for (const [i, { expected }] of contents.entries()) await cluster.expect(expected, CHECK, `small-${i}`);
  return { writtenBytes, restartedBytes };
}
