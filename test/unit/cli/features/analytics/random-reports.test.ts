/** `tidemark analyze` answers generated queries as plain SQLite does, or fails with advice. */
import { expect, it, onTestFinished } from 'vitest';
import { AnalyzedVolume, linesOf } from '../../../../support/features/analytics/analyzed-volume.ts';
import { scaledRuns } from '../../../../support/property-runs.ts';
import { SeededRandom } from '../../../../support/seeded-random.ts';
import { RandomReports } from '../../../../support/features/analytics/random-reports.ts';

const SEEDS = Array.from({ length: scaledRuns(6) }, (_, index) => index + 1);
const QUERIES = 50;

it.each(SEEDS)('answers as SQLite does, or fails with advice (seed %i)', async (seed) => {
  const reports = new RandomReports(new SeededRandom(seed));
  const tables = reports.tables();
  const volume = await AnalyzedVolume.open(tables);
  onTestFinished(() => volume.close());
  let answered = 0;
  for (let left = QUERIES; left > 0; left -= 1) {
    const { sql, isOrdered } = reports.next();
    const { rows, error } = await volume.inCopy(sql);
    const [found, expected] = [rows, volume.inSqlite(sql)]
      .map(linesOf)
      .map((lines) => (isOrdered ? lines : lines.sort()));
    if (error === null) expect.soft(found, `${sql}\n${tables}`).toEqual(expected);
    else expect.soft(error.nextStep, `${sql}\n${error.message}`).toBeDefined();
    if (error === null) answered += 1;
  }
  // Refusing everything would be no solution.
  expect(answered).toBeGreaterThan(QUERIES / 10);
});
