/**
 * Checks the change decoder against two independent references after random statements: the diff, which reads
 * rows through SQLite, and the database itself, which a mirror built from the events must equal.
 */
import { expect, test } from 'vitest';
import { ChangeDecoder } from '../../../../../compute-node/features/changes/decoder/decoder.ts';
import type { ChangeEvent } from '../../../../../compute-node/features/changes/format/events.ts';
import {
  changeValue,
  TidemarkEncoder,
} from '../../../../../compute-node/features/changes/format/tidemark.ts';
import { diff } from '../../../../../compute-node/features/diff/diff.ts';
import { ChangeMirror } from '../../../../support/features/changes/change-mirror.ts';
import {
  differingPages,
  type PlainDatabase,
  type Snapshot,
} from '../../../../support/features/diff/diff-database.ts';
import { MemoryChanges } from '../../../../support/features/changes/memory-changes.ts';
import { scaledRuns } from '../../../../support/property-runs.ts';
import { PLANS, randomWrites } from '../../../../support/sqlite/random-writes.ts';
import { SeededRandom } from '../../../../support/seeded-random.ts';
import { testScratch } from '../../../../support/engine/test-scratch.ts';

const SEEDS = Array.from(
  { length: Number(process.env.TIDEMARK_CHANGES_SEEDS ?? scaledRuns(10)) },
  (_, index) => index + 1,
);

function rowChanges(events: readonly ChangeEvent[]): string[] {
  const values = (row: object | null) => row && Object.values(row);
  return events
    .flatMap((event) => ('key' in event ? [event] : []))
    .map(({ kind, table, key, before, after }) =>
      JSON.stringify([kind, table, ...[key, before, after].map(values)]),
    )
    .sort();
}

async function rowChangesOfDiff(before: Snapshot, after: Snapshot): Promise<string[]> {
  const changes: string[] = [];
  const changedPages = differingPages(before.bytes, after.bytes);
  for await (const event of diff({ sides: [before, after], changedPages, table: null })) {
    // A dropped table sends no deletes.
    if (event.kind !== 'row' || event.table.shapes[1] === null) continue;
    const { kind, key, before, after } = event.change;
    changes.push(
      JSON.stringify([
        kind,
        event.table.name,
        ...[key, before, after].map((row) => row?.map(changeValue) ?? null),
      ]),
    );
  }
  return changes.sort();
}

function expectMirrored(mirror: ChangeMirror, database: PlainDatabase, only: string | null = null): void {
  const all = database.rows(
    "SELECT name FROM sqlite_schema WHERE type = 'table' AND name NOT LIKE 'sqlite_%' ORDER BY 1",
  );
  const names = all.map(([name]) => String(name)).filter((name) => only === null || name === only);
  expect(mirror.tableNames).toEqual(names);
  for (const name of names) {
    const rows = database.rows(`SELECT * FROM "${name}"`).map((row) => JSON.stringify(row.map(changeValue)));
    expect(mirror.rowsOf(name), name).toEqual(rows.sort());
  }
}

async function filled(random: SeededRandom): Promise<MemoryChanges> {
  const volume = await MemoryChanges.open();
  if (random.chance(0.25)) volume.database.run('PRAGMA auto_vacuum = FULL');
  const writes = Array.from({ length: 30 }, () => randomWrites(random)).flat();
  volume.commit([...PLANS.map(({ create }) => create), ...writes].join(';'));
  return volume;
}

function follow(volume: MemoryChanges, tables: readonly string[] | null = null) {
  const stream = volume.stream({ cursor: { ...volume.cursor, snapshot: [] }, tables });
  const mirror = new ChangeMirror();
  const take = (task: Parameters<typeof stream.events>[0]): ChangeEvent[] => {
    const events = stream.events(task);
    for (const event of events) mirror.apply(event);
    return events;
  };
  take({ kind: 'snapshot' });
  return { mirror, take };
}

test.each(SEEDS)('commits, net changes and backtracks equal the diff (seed %i)', async (seed) => {
  const random = new SeededRandom(seed);
  const volume = await filled(random);
  const { database } = volume;
  const only = random.pick(PLANS).name;
  const [all, filtered, net] = [follow(volume), follow(volume, [only]), follow(volume)];
  const start = volume.cursor.lsn;
  const first = await database.snapshot();
  let before = first;
  for (let round = 0; round < 12; round += 1) {
    const from = volume.cursor.lsn;
    const regrouping = new ChangeDecoder({
      catalogs: volume.catalogs,
      fetch: volume.fetch,
      lsn: from,
      tables: null,
      scratch: testScratch(),
      maxMovedBytes: 5_000,
    });
    let events: ChangeEvent[] = [];
    const commits = random.chance(0.5) ? 1 : 2 + random.below(6);
    for (let count = 0; count < commits; count += 1) {
      const step = volume.commit(
        Array.from({ length: 1 + random.below(2) }, () => randomWrites(random))
          .flat()
          .join(';'),
      );
      events = all.take(step);
      filtered.take(step);
    }
    const after = await database.snapshot();
    const expected = await rowChangesOfDiff(before, after);
    if (commits === 1) expect(rowChanges(events)).toEqual(expected);
    const jump = volume.jumpFrom(from);
    // The storage nodes may also name pages that did not change.
    const pages = Uint32Array.of(...jump.pages, 1 + random.below(60), 1 + random.below(600));
    expect(rowChanges(net.take({ ...jump, pages }))).toEqual(expected);
    const encoder = new TidemarkEncoder();
    const lines = Array.from(regrouping.jump(jump.state.lsn, new Set(pages)), (change) =>
      encoder.change(change),
    );
    expect(rowChanges(lines.map((line) => JSON.parse(line) as ChangeEvent))).toEqual(expected);
    if (before !== first) before.database.close();
    before = after;
  }
  expectMirrored(all.mirror, database);
  expectMirrored(net.mirror, database);
  expectMirrored(filtered.mirror, database, only);
  expect(rowChanges(all.take(volume.revertTo(start)))).toEqual(await rowChangesOfDiff(before, first));
  expectMirrored(all.mirror, first.database);
});

function randomMigration(random: SeededRandom, database: PlainDatabase, round: number): string {
  const table = String(random.pick(database.rows("SELECT name FROM sqlite_schema WHERE type = 'table'"))[0]);
  const columns = database
    .rows(`SELECT name FROM pragma_table_info('${table}') WHERE pk = 0`)
    .map(([name]) => String(name));
  const column = random.pick(columns);
  const type = random.pick(['', 'TEXT', 'REAL', 'INT']);
  const add = `ALTER TABLE ${table} ADD COLUMN c${round} ${type} DEFAULT ${random.pick(['NULL', '7', "'x'", '1.50', "x'00'"])}`;
  if (columns.length === 0) return add;
  const update = `UPDATE ${table} SET ${column} = ${round} WHERE length(${column}) % 3 = ${random.below(3)} OR ${column} IS NULL`;
  return random.pick([
    add,
    add,
    update,
    `ALTER TABLE ${table} RENAME COLUMN ${column} TO r${round}`,
    `ALTER TABLE ${table} RENAME TO t${round}`,
    columns.length > 1 ? `ALTER TABLE ${table} DROP COLUMN ${column}` : add,
    `CREATE TABLE next AS SELECT * FROM ${table}; DROP TABLE ${table}; ALTER TABLE next RENAME TO ${table}`,
    'VACUUM',
  ]);
}

test.each(SEEDS)('a mirror follows migrations and their backtrack (seed %i)', async (seed) => {
  const random = new SeededRandom(1_000 + seed);
  const volume = await filled(random);
  const { database } = volume;
  const indexes = database.rows("SELECT name FROM sqlite_schema WHERE type = 'index' AND sql NOT NULL");
  volume.commit(indexes.map(([name]) => `DROP INDEX ${name};`).join(''));
  const [all, net] = [follow(volume), follow(volume)];
  const start = volume.cursor.lsn;
  const first = await database.snapshot();
  for (let round = 0; round < 18; round += 1) {
    all.take(volume.commit(randomMigration(random, database, round)));
    if (round % 3 < 2) continue;
    net.take(volume.jumpFrom(volume.cursor.lsn - 3));
    expectMirrored(all.mirror, database);
    expectMirrored(net.mirror, database);
  }
  all.take(volume.revertTo(start));
  expectMirrored(all.mirror, first.database);
});
