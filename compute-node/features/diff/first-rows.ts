/** Limits a diff to the first rows of each table and counts the rest, for displays with limited space. */
import type { DiffEvent } from './diff.ts';

/** The counts of a table's omitted changes. This event follows the table's reported rows. */
export interface RestOfTable {
  readonly kind: 'rest';
  readonly table: string;
  readonly inserts: number;
  readonly updates: number;
  readonly deletes: number;
}

export async function* firstRows(
  events: AsyncIterable<DiffEvent>,
  rowsPerTable: number,
): AsyncGenerator<DiffEvent | RestOfTable> {
  let table = '';
  let reported = 0;
  let counts = { inserts: 0, updates: 0, deletes: 0 };
  for await (const event of events) {
    if (event.kind === 'row') {
      if (reported < rowsPerTable) {
        reported += 1;
        yield event;
      } else counts[`${event.change.kind}s`] += 1;
      continue;
    }
    if (counts.inserts + counts.updates + counts.deletes > 0) yield { kind: 'rest', table, ...counts };
    reported = 0;
    counts = { inserts: 0, updates: 0, deletes: 0 };
    if (event.kind === 'table') table = event.table.name;
    yield event;
  }
}
