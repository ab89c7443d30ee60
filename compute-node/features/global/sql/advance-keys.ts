/**
 * Advances every AUTOINCREMENT counter after a promotion. The old primary region may have issued keys that were not
 * replicated. Its rows can be merged later only if the new primary region does not issue the same keys.
 *
 * With more than two regions, several may be promoted without contact, and from different states. The keys are then
 * divided into blocks of the gap's size, which go to the slots of the roster in turn, and a counter moves to the start
 * of a block of this region.
 */
import { closing } from '../../../../src/base/cleanup.ts';
import type { Engine } from '../../../engine/api.ts';
import { runQueries } from '../../../engine/volume/queries.ts';
import { MAX_REGIONS } from '../link/limits.ts';
import { slotsOf } from '../link/roster.ts';
import type { GlobalState } from '../link/state.ts';
import { definitionOf } from '../../../engine/sql/table-definition.ts';

/** A table that never had a row has no counter yet. */
const WITHOUT_COUNTER = `SELECT name, sql FROM sqlite_schema
  WHERE type = 'table' AND rootpage > 0 AND name NOT IN (SELECT name FROM sqlite_sequence WHERE name IS NOT NULL)`;
const ADD_COUNTER = 'INSERT INTO sqlite_sequence (name, seq) VALUES (?1, 0)';
const ADVANCE = 'UPDATE sqlite_sequence SET seq = seq + ?1 WHERE seq <= 9223372036854775807 - 2 * ?1';
/** Moves on to the next key that leaves the remainder ?2 when it is divided by ?1. */
const ALIGN = `UPDATE sqlite_sequence SET seq = seq + (?1 + ?2 - seq % ?1) % ?1
  WHERE seq <= 9223372036854775807 - 2 * ?1`;

type Promoted = Pick<GlobalState, 'keyGap' | 'roster' | 'copy' | 'tails'>;

/** Repeating it after a crash only leaves a larger gap. */
export async function advanceKeys(engine: Engine, state: Promoted): Promise<void> {
  await using connection = closing(await engine.connect({ readonly: false, isInternal: true }));
  const [found] = await runQueries(connection, [
    { sql: "SELECT 1 FROM sqlite_schema WHERE name = 'sqlite_sequence'", args: [] },
  ]);
  if (found?.length === 0) return;
  const [, tables = []] = await runQueries(connection, [
    { sql: 'BEGIN IMMEDIATE', args: [] },
    { sql: WITHOUT_COUNTER, args: [] },
  ]);
  const missing = tables.filter(([, sql]) => definitionOf(String(sql)).isAutoincrement).map(([name]) => name);
  await runQueries(connection, [
    ...missing.map((name = null) => ({ sql: ADD_COUNTER, args: [name] })),
    ...updatesFor(state),
    { sql: 'COMMIT', args: [] },
  ]);
}

function updatesFor({ keyGap, roster, copy, tails }: Promoted): { sql: string; args: bigint[] }[] {
  const gap = BigInt(keyGap);
  const slots = slotsOf(roster);
  if (slots.size <= 2) return [{ sql: ADVANCE, args: [gap] }];
  const round = gap * BigInt(MAX_REGIONS);
  // The second gap is for a region that has not heard of a third one. Each tail may hold a block of this region.
  const distance = 2n * gap + BigInt(tails.length) * round;
  return [
    { sql: ADVANCE, args: [distance] },
    { sql: ALIGN, args: [round, gap * BigInt(slots.get(copy) ?? 0)] },
  ];
}
