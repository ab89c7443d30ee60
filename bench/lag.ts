/** Measures how long after its acknowledgement a commit shows elsewhere, at a steady rate of commits. */
import { setTimeout as sleep } from 'node:timers/promises';
import { TABLE } from './imported-table.ts';
import { atRate } from './load.ts';
import type { SuiteContext } from './suite.ts';
import type { Timings } from './timings.ts';
import type { SqlClient, SqlWay } from './ways/way.ts';
import { payload } from './workloads/rows.ts';

const WRITERS = 16;
export const COMMITS_PER_SECOND = 1_000;
const COMMITS = { quick: 3_000, full: 20_000 };
/** The ids are above those of all imported rows, and of pauses.ts. */
const FIRST_ID = 2 ** 41;

/** Yields the ids of the inserted rows from `firstId` on, as they show. */
export type Watcher = (firstId: number) => AsyncIterable<readonly number[]>;

/** Inserts rows into the table of imported-table.ts, adds each one's lag to `step`, and returns their number. */
export async function measureLag(
  context: SuiteContext,
  timings: Timings,
  step: string,
  way: SqlWay,
  watch: Watcher,
): Promise<number> {
  context.say(`Measuring the ${step}…`);
  const total = COMMITS[context.isQuick ? 'quick' : 'full'];
  const writers = await Promise.all(Array.from({ length: WRITERS }, () => way.connect()));
  for (const writer of writers) context.closeLater(() => writer.close());
  const acknowledgedAtMs = new Map<number, number>();
  const seenAtMs = new Map<number, number>();
  const write = async (writer: SqlClient, n: number): Promise<void> => {
    await writer.run(`INSERT INTO ${TABLE} (id, v) VALUES (?, ?)`, [FIRST_ID + n, payload()]);
    acknowledgedAtMs.set(FIRST_ID + n, performance.now());
  };
  const read = async (): Promise<void> => {
    for await (const ids of watch(FIRST_ID)) {
      for (const id of ids) seenAtMs.getOrInsert(id, performance.now());
      if (seenAtMs.size >= total) return;
    }
  };
  await Promise.all([read(), atRate(writers, COMMITS_PER_SECOND, total, write)]);
  for (const [id, atMs] of acknowledgedAtMs) timings.add(step, Math.max(0, seenAtMs.get(id)! - atMs));
  return total;
}

/** Watches with repeated selects, whose own time counts towards the lag. */
export function polling(connect: () => Promise<SqlClient>, restMs: number): Watcher {
  return async function* (firstId) {
    const reader = await connect();
    const seen = new Set<number>();
    try {
      // The writers overtake each other, so each select begins at the first gap.
      for (let gap = firstId; ; await sleep(restMs)) {
        const ids = (await reader.query(`SELECT id FROM ${TABLE} WHERE id >= ?`, [gap])).flat().map(Number);
        for (const id of ids) seen.add(id);
        while (seen.delete(gap)) gap += 1;
        yield ids;
      }
    } finally {
      await reader.close();
    }
  };
}
