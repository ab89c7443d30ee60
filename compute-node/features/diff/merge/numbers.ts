/** Merges a database's metadata numbers (numbers.ts) in the open transaction. */
import type { ConflictPolicy } from '../../../engine/api.ts';
import { type NumberChange, raiseCounter } from '../numbers.ts';
import type { Schema } from '../schema.ts';
import { type DiffSide, queryOne } from '../side.ts';

export interface MergedNumbers {
  /** The numbers that the merge set. */
  readonly set: readonly NumberChange[];
  /** The numbers that the two sides changed to different values. `before` is the target's current value. */
  readonly conflicts: readonly NumberChange[];
}

export async function mergeNumbers(
  side: DiffSide,
  { tables }: Schema,
  changes: readonly NumberChange[],
  policy: ConflictPolicy,
): Promise<MergedNumbers> {
  const set: NumberChange[] = [];
  const conflicts: NumberChange[] = [];
  for (const change of changes) {
    const { name, table, before, after } = change;
    if (after === null) continue;
    if (name === 'autoincrement') {
      if (table !== null && tables.has(table) && tables.has('sqlite_sequence'))
        set.push(...(await raiseCounter(side, table, after)));
      continue;
    }
    const present = BigInt(Number((await queryOne(side, `PRAGMA ${name}`))[0]?.[0] ?? 0));
    if (present === after) continue;
    if (present !== before) conflicts.push({ ...change, before: present });
    if (present !== before && policy !== 'theirs') continue;
    await side.query([{ sql: `PRAGMA ${name} = ${after}`, args: [] }]);
    set.push({ ...change, before: present });
  }
  return { set, conflicts };
}
