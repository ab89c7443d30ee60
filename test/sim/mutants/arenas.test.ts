/** Checks that the arenas report no violation for the unmodified product. */
import { describe, expect, it } from 'vitest';
import { arenaOf } from './arenas/arenas.ts';
import { MUTANTS } from './table.ts';

describe('the arenas of mutants', () => {
  it.each([
    'pages',
    'members',
    'take-over',
    'installs',
    'copies',
    'engine',
    'readers',
    'output',
    'memory',
    'codec',
    'journal',
    'floor',
    'quorums',
    'inventories',
    'leases',
    'registers',
    'staleness',
    'levels',
  ] as const)('%s finds no violation in the unmodified product', async (name) => {
    const arena = await arenaOf(name);
    for (let seed = 1; seed <= 4; seed += 1) expect(await arena.runSeed(seed), `seed ${seed}`).toEqual([]);
  });

  it('has every case that a mutant names', async () => {
    for (const { arena, hint } of MUTANTS) if (arena === 'cases') await arenaOf(arena, hint);
  });
});
