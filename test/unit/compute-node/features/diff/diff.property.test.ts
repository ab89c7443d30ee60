/**
 * Compares the page-based diff of two database states with a comparison of all rows. Random statements of
 * every kind that moves rows separate the two states, sometimes few and sometimes many.
 */
import { describe, expect, test } from 'vitest';
import { ChangesetWriter } from '../../../../../compute-node/features/diff/changeset.ts';
import { MAX_HELD_BYTES } from '../../../../../compute-node/features/diff/changed-keys.ts';
import { type DiffEvent, diff } from '../../../../../compute-node/features/diff/diff.ts';
import type { Row } from '../../../../../compute-node/features/diff/side.ts';
import { ChangesetApplier } from '../../../../../compute-node/features/changesets/apply-changeset.ts';
import { MemoryFile } from '../../../../../compute-node/engine/worker/vfs/memory-file.ts';
import { PlainDatabase, Snapshot, differingPages } from '../../../../support/features/diff/diff-database.ts';
import { scaledRuns } from '../../../../support/property-runs.ts';
import { PLANS, randomWrites } from '../../../../support/sqlite/random-writes.ts';
import { SeededRandom } from '../../../../support/seeded-random.ts';

const SEEDS = Number(process.env.TIDEMARK_DIFF_SEEDS ?? scaledRuns(12));
const FIRST_SEED = Number(process.env.TIDEMARK_DIFF_FIRST_SEED ?? 1);

function rowText(row: Row): string {
  return row
    .map((value) =>
      value instanceof Uint8Array ? `x${Buffer.from(value).toString('hex')}` : `${typeof value}:${value}`,
    )
    .join('|');
}

/** Rows of all tables: "table key" → row. */
function allRows(snapshot: Snapshot): Map<string, string> {
  const rows = new Map<string, string>();
  const tables = snapshot.database.rows(
    "SELECT name FROM sqlite_schema WHERE type = 'table' AND name NOT LIKE 'sqlite_%'",
  );
  for (const [name] of tables) {
    const key = PLANS.find((plan) => plan.name === name)?.key ?? 'rowid';
    const keys = key.split(', ').length;
    for (const row of snapshot.database.rows(`SELECT ${key}, * FROM "${name}"`))
      rows.set(`${name} ${rowText(row.slice(0, keys))}`, rowText(row.slice(keys)));
  }
  return rows;
}

function plainDiff(before: Snapshot, after: Snapshot): string[] {
  const old = allRows(before);
  const now = allRows(after);
  const changes: string[] = [];
  for (const [key, row] of old) if (!now.has(key)) changes.push(`delete ${key} ${row}`);
  for (const [key, row] of now) {
    const was = old.get(key);
    if (was === undefined) changes.push(`insert ${key} ${row}`);
    else if (was !== row) changes.push(`update ${key} ${was} → ${row}`);
  }
  return changes.sort();
}

async function diffText(events: AsyncIterable<DiffEvent>): Promise<string[]> {
  const changes: string[] = [];
  for await (const event of events) {
    if (event.kind !== 'row') continue;
    const { kind, key, before, after } = event.change;
    const values = [before, after].flatMap((row) => (row === null ? [] : [rowText(row)])).join(' → ');
    changes.push(`${kind} ${event.table.name} ${rowText(key)} ${values}`);
  }
  return changes.sort();
}

/**
 * Applies the changes to the left state as a changeset and returns its rows. Returns null if the schema
 * changed, which a changeset cannot express.
 */
async function applied(
  left: Snapshot,
  events: AsyncIterable<DiffEvent>,
): Promise<Map<string, string> | null> {
  const writer = new ChangesetWriter();
  for await (const event of events) {
    if (event.kind === 'schema') return null;
    if (event.kind === 'row') writer.add(event.table, event.change);
  }
  const copy = await Snapshot.of(left.bytes);
  const { lib, db } = copy.database;
  const { code, conflicts } = new ChangesetApplier(lib).apply(db, new MemoryFile(writer.bytes()), 'abort');
  expect({ code, conflicts }).toEqual({ code: 0, conflicts: [] });
  const rows = allRows(copy);
  copy.database.close();
  return rows;
}

describe('the difference of two states', () => {
  for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed += 1) {
    test(`is what comparing all rows finds (seed ${seed})`, async () => {
      const random = new SeededRandom(seed);
      const database = await PlainDatabase.open();
      if (random.chance(0.2)) database.run('PRAGMA auto_vacuum = FULL');
      for (const { create } of PLANS) database.run(create);
      for (let i = 0; i < 40; i += 1) for (const sql of randomWrites(random)) database.run(sql);
      for (let round = 0; round < 12; round += 1) {
        const before = await database.snapshot();
        const count = 1 + random.below(random.chance(0.3) ? 15 : 3);
        const done: string[] = [];
        for (let i = 0; i < count; i += 1) {
          for (const sql of randomWrites(random)) {
            database.run(sql);
            done.push(sql.slice(0, 120));
          }
        }
        const after = await database.snapshot();
        const changedPages = differingPages(before.bytes, after.bytes);
        // The list of changed pages may include pages that did not change.
        if (random.chance(0.3)) changedPages.add(1 + random.below(50));
        for (const [left, right] of [
          [before, after],
          [after, before],
        ] as const) {
          const maxKeys = random.chance(0.3) ? random.below(8) : 100_000;
          const maxHeldBytes = random.chance(0.3) ? random.below(100_000) : MAX_HELD_BYTES;
          const request = { sides: [left, right] as const, changedPages, table: null, maxKeys, maxHeldBytes };
          const found = await diffText(diff(request));
          expect(found, `round ${round}: ${done.join('; ')}`).toEqual(plainDiff(left, right));
          const result = await applied(left, diff({ sides: [left, right], changedPages, table: null }));
          if (result !== null) expect(result).toEqual(allRows(right));
        }
        before.database.close();
        after.database.close();
      }
      database.close();
    }, 60_000);
  }
});
