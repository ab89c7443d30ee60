/** Runs statements on a table without firing its triggers, for changes that already contain their effects. */
import { quoted } from '../../engine/sql/names.ts';
import { type DiffSide, type Query, queryOne } from './side.ts';

const BATCH_STATEMENTS = 200;

export async function runWithoutTriggers(
  merged: DiffSide,
  table: string,
  statements: readonly Query[],
): Promise<void> {
  if (statements.length === 0) return;
  const triggers = await queryOne(
    merged,
    `SELECT name, sql FROM sqlite_schema WHERE type = 'trigger' AND tbl_name = ?1 COLLATE NOCASE ORDER BY rowid`,
    [table],
  );
  const all = [
    ...triggers.map(([name]) => ({ sql: `DROP TRIGGER ${quoted(String(name))}`, args: [] })),
    ...statements,
    ...triggers.map(([, sql]) => ({ sql: String(sql), args: [] })),
  ];
  for (let at = 0; at < all.length; at += BATCH_STATEMENTS)
    await merged.query(all.slice(at, at + BATCH_STATEMENTS));
}
