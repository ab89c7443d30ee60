/** Lists the SQL functions that a volume offers, for the editor's completion. */
import { execute } from '../../api/sql.ts';

/** Operators such as `->` are functions too. */
const FUNCTIONS = "SELECT DISTINCT name FROM pragma_function_list WHERE name GLOB '[a-z]*' ORDER BY name";

export async function readFunctions(source: string, signal: AbortSignal): Promise<readonly string[]> {
  const { rows } = await execute(source, FUNCTIONS, [], signal);
  return rows.flatMap(([name]) => (name?.type === 'text' ? [name.value] : []));
}
