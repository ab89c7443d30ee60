/** After random writes, migrations and a backtrack, a copy equals plain SQLite, however the events were batched. */
import { expect, test } from 'vitest';
import { contentsOfSqlite } from '../../../../support/features/analytics/copy-contents.ts';
import { MemoryChanges } from '../../../../support/features/changes/memory-changes.ts';
import { MemoryCopy, textRowsOf } from '../../../../support/features/analytics/memory-copy.ts';
import { scaledRuns } from '../../../../support/property-runs.ts';
import { SeededRandom } from '../../../../support/seeded-random.ts';
import {
  ChangingSchemas,
  EXPECTED_FAILURE,
} from '../../../../support/features/analytics/changing-schemas.ts';

const SEEDS = Array.from(
  { length: Number(process.env.TIDEMARK_COPY_SEEDS ?? scaledRuns(20)) },
  (_, index) => index + 1,
);

test.for(SEEDS)('a copy equals the database (seed %i)', async (seed, { onTestFinished }) => {
  const random = new SeededRandom(seed);
  const volume = await MemoryChanges.open();
  const rows = textRowsOf(volume.database);
  const schemas = new ChangingSchemas(random, rows);
  const write = async () => {
    const statements = await schemas.next();
    try {
      return volume.commit(statements.join(';'));
    } catch (error) {
      expect(String(error)).toMatch(EXPECTED_FAILURE);
      return volume.commit('SELECT 1');
    }
  };
  for (let count = 0; count < 8; count += 1) await write();
  // A small batch ends inside commits, and a large one spans them.
  const each = await MemoryCopy.open(volume, random.pick([1_500, 1_000_000]));
  const net = await MemoryCopy.open(volume, random.pick([1_500, 1_000_000]));
  onTestFinished(() => [each, net].forEach(({ session }) => void session.close()));
  for (const copy of [each, net]) await copy.take({ kind: 'snapshot' });
  const states = [{ lsn: volume.cursor.lsn, contents: await contentsOfSqlite(rows) }];
  for (let round = 0; round < 10; round += 1) {
    const from = volume.cursor.lsn;
    for (let left = 1 + random.below(6); left > 0; left -= 1) await each.apply(each.linesOf(await write()));
    await each.commit();
    await net.take(volume.jumpFrom(from));
    const contents = await contentsOfSqlite(rows);
    states.push({ lsn: volume.cursor.lsn, contents });
    for (const copy of [each, net]) {
      expect(await copy.contents()).toEqual(contents);
      if (random.chance(0.5)) await copy.restart();
    }
  }
  for (let count = 0; count < 3; count += 1) {
    const { lsn, contents } = random.pick(states);
    await net.take(volume.revertTo(lsn));
    expect(await net.contents()).toEqual(contents);
  }
});
