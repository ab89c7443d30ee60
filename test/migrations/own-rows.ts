/**
 * Corrects the oracle for a deployment that is made by hand. The rows of green's own tables are there before blue's
 * writes arrive, so a row that blue replaces or gives another key runs the actions of their foreign keys.
 */
import { openDatabase, type Scenario } from './scenario.ts';
import { quote, type Table, tableOf } from './schema.ts';

/** Returns the statements that have the effect of those actions on the oracle's result. */
export async function actionsOnOwnRows(scenario: Scenario): Promise<string[]> {
  const { before, after, ownTables, renamedTables } = scenario;
  const statements: string[] = [];
  for (const name of ownTables) {
    for (const { name: column, parent } of tableOf(after, name)!.columns) {
      if (parent === undefined) continue;
      const old = tableOf(before, renamedTables.find(({ to }) => to === parent.table)?.from ?? parent.table);
      const moves = old === undefined ? [] : await movedKeys(scenario, old);
      if (moves.length === 0) continue;
      const [table, reference] = [quote(after, name), quote(after, column)];
      const gone = moves.filter(([, now]) => now === 'NULL').map(([was]) => was);
      if (parent.onDelete === 'CASCADE')
        statements.push(`DELETE FROM ${table} WHERE ${reference} IN (${gone})`);
      const cases = moves.map(([was, now]) => `WHEN ${was} THEN ${now}`).join(' ');
      statements.push(`UPDATE ${table} SET ${reference} = CASE ${reference} ${cases} ELSE ${reference} END`);
    }
  }
  return statements;
}

/** Lets plain SQLite follow each row through the writes. Returns its old key and its new one or NULL, as literals. */
async function movedKeys({ before, base, writes }: Scenario, parent: Table): Promise<string[][]> {
  const database = await openDatabase(base);
  const table = quote(before, parent.name);
  const key = quote(before, parent.columns.find(({ id }) => id === parent.identity[0])!.name);
  try {
    database.run(`CREATE TABLE moves (was, now REFERENCES ${table} ON DELETE SET NULL ON UPDATE CASCADE);
      INSERT INTO moves SELECT ${key}, ${key} FROM ${table}`);
    for (const script of writes) database.run(script);
    const moves = database.rows('SELECT quote(was), quote(now) FROM moves WHERE was IS NOT now');
    return moves.map((row) => row.map(String));
  } finally {
    database.close();
  }
}
