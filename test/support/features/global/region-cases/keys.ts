/** The keys that SQLite issues in regions that were promoted without contact. */
import assert from 'node:assert/strict';
import { runQueries } from '../../../../../compute-node/engine/volume/queries.ts';
import {
  type Copy,
  firstRoster,
  idOf,
  merged,
  newCopy,
  type Roster,
} from '../../../../../compute-node/features/global/link/roster.ts';
import type { Tail } from '../../../../../compute-node/features/global/link/state.ts';
import { advanceKeys } from '../../../../../compute-node/features/global/sql/advance-keys.ts';
import { MemoryEngine } from '../../../engine/memory-engine.ts';
import type { Cases } from './steps.ts';

const GAP = 10;
const PAIR = firstRoster(['a', 'b'], null);
const grown = (roster: Roster, region: string): Roster => merged(roster, [newCopy(roster, region, null, 1)]);
const SIX = ['c', 'd', 'e', 'f'].reduce(grown, PAIR);

/** Returns the next keys, as many as the gap, after a promotion at the counter `last`. */
async function keysAfter(last: number, roster: Roster, copy: Copy, tails: Tail[] = []): Promise<number[]> {
  const engine = new MemoryEngine();
  const connection = await engine.connect({ readonly: false });
  const run = async (sql: string) => (await runQueries(connection, [{ sql, args: [] }])).flat(2).map(Number);
  await run('CREATE TABLE t (id INTEGER PRIMARY KEY AUTOINCREMENT)');
  if (last > 0) await run(`INSERT INTO t VALUES (${last})`);
  await advanceKeys(engine, { keyGap: GAP, roster, copy: idOf(copy), tails });
  const keys = await run(`INSERT INTO t VALUES ${Array(GAP).fill('(NULL)')} RETURNING id`);
  await engine.close();
  assert(keys[0]! > last + GAP);
  return keys;
}

function assertDisjoint(lists: readonly number[][]): void {
  const keys = lists.flatMap((list) => [...new Set(list)]);
  assert.equal(new Set(keys).size, keys.length);
}

export const KEYS: Cases = {
  async 'six regions issue different keys, from whichever counters they start'() {
    const allOf = async (copy: Copy) =>
      (await Promise.all([0, 7, 20, 59].map((last) => keysAfter(last, SIX, copy)))).flat();
    assertDisjoint(await Promise.all(SIX.map(allOf)));
  },

  async 'a region that knows of no third one issues other keys than that one'() {
    assertDisjoint([await keysAfter(7, PAIR, PAIR[1]!), await keysAfter(7, SIX, SIX[2]!)]);
  },

  async 'regions that were added with the same slot issue different keys'() {
    const roster = merged(grown(PAIR, 'c'), grown(PAIR, 'd'));
    assertDisjoint(await Promise.all(roster.map((copy) => keysAfter(7, roster, copy))));
  },

  async 'a region that has lost a promotion does not issue the keys of its tail again'() {
    const [lost, won] = [await keysAfter(0, SIX, SIX[5]!), await keysAfter(0, SIX, SIX[2]!)];
    assertDisjoint([lost, await keysAfter(won[0]!, SIX, SIX[5]!, [{} as Tail])]);
  },
};
