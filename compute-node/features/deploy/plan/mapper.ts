/**
 * Evaluates maps on rows that arrive from the other volume. Its connection has a temporary table with the name
 * and the definition of each source table, so a map sees the same affinities, collations and generated
 * columns as on the source itself.
 */
import type { Recipe } from '../../../../src/register/deployment.ts';
import { type Row, runQueries } from '../../../engine/volume/queries.ts';
import type { ReplayRow } from '../../changes/format/replay.ts';
import { textOfRow } from '../../diff/rows.ts';
import type { TableShape } from '../../diff/schema.ts';
import { type Engine, type EngineConnection, SqlFailure } from '../../../engine/api.ts';
import { quoted } from '../../../engine/sql/names.ts';
import { asTemporary } from '../../../engine/sql/table-definition.ts';
import { InvalidMap } from './maps.ts';
import { runRecipe } from './recipe-runner.ts';
import { pick, placeholders } from './sql.ts';

const DETERMINISTIC = 0x800;
const IMPURE_FUNCTIONS = `
  SELECT name, max(type = 's') FROM pragma_function_list
   GROUP BY name HAVING NOT max(type = 's' AND flags & ${DETERMINISTIC})`;

/** Returns the name by which SQL reaches a rowid that is not also a column, or null if there is none. */
export function hiddenRowid({ tree }: TableShape): string | null {
  return tree.kind === 'rowid' && !tree.isKey ? tree.rowidName : null;
}

export class Mapper {
  readonly #connection: EngineConnection;
  readonly #tables = new Set<string>();
  readonly #engine: Pick<Engine, 'connect'>;
  /** Recipes need the same names for other TEMP tables, so they get a connection of their own. */
  #forRecipes: EngineConnection | null = null;

  private constructor(engine: Pick<Engine, 'connect'>, connection: EngineConnection) {
    this.#engine = engine;
    this.#connection = connection;
  }

  /** The connection is read-only, so it never waits for the applier's write lock. */
  static async open(engine: Pick<Engine, 'connect'>): Promise<Mapper> {
    return new Mapper(engine, await engine.connect({ readonly: true, isInternal: true }));
  }

  /**
   * Returns the names of the map's result columns. Throws UNSUPPORTED if the map is invalid, aggregates rows or is
   * not deterministic.
   */
  async prepare(
    table: string,
    source: TableShape,
    select: string,
    functions: readonly string[],
  ): Promise<readonly string[]> {
    const refusal = (reason: string): Error => new InvalidMap(table, reason);
    try {
      if (!this.#tables.has(source.name)) {
        const create = asTemporary(source.sql);
        await this.#run('PRAGMA foreign_keys = OFF', 'PRAGMA ignore_check_constraints = ON', create);
        this.#tables.add(source.name);
      }
      const [impure = [], rowsOfNothing = []] = await this.#run(IMPURE_FUNCTIONS, select);
      if (rowsOfNothing.length > 0) throw refusal('aggregates rows');
      const called = impure.find(([name]) => functions.includes(String(name)));
      if (called !== undefined)
        throw refusal(
          `${called[1] === 1n ? 'is not deterministic' : 'aggregates rows'}: it calls ${called[0]}()`,
        );
      return (await this.#connection.describe(select)).columns.map(({ name }) => name);
    } catch (error) {
      throw error instanceof SqlFailure ? refusal(`is not valid: ${error.message}`) : error;
    }
  }

  /**
   * Returns the map's result for each row, or null where the map's filter rejects it. The rows must all come from
   * one state of the source.
   */
  async map(
    source: TableShape,
    select: string,
    rows: readonly ReplayRow[],
  ): Promise<readonly (Row | null)[]> {
    const rowid = hiddenRowid(source);
    const columns = [...source.columns.map(({ name }) => name), ...(rowid === null ? [] : [rowid])];
    const identity = rowid === null ? source.keyColumns : [rowid];
    const table = `temp.${quoted(source.name)}`;
    const sql = `INSERT OR ABORT INTO ${table} (${columns.map(quoted).join()}) VALUES (${placeholders(columns.length)})`;
    const results = await runQueries(this.#connection, [
      { sql: `DELETE FROM ${table}`, args: [] },
      ...rows.map((row) => ({ sql, args: row.slice(0, columns.length) })),
      { sql: `SELECT ${identity.map(quoted).join()},${select.slice('SELECT'.length)}`, args: [] },
    ]);
    const mapped = new Map(
      results.at(-1)?.map((row) => [textOfRow(row.slice(0, identity.length)), row.slice(identity.length)]),
    );
    const places = identity.map((name) => columns.indexOf(name));
    return rows.map((row) => mapped.get(textOfRow(pick(row, places))) ?? null);
  }

  /** Works as `map` does. */
  async migrate(
    source: TableShape,
    recipe: Recipe,
    rows: readonly ReplayRow[],
  ): Promise<readonly (Row | null)[]> {
    this.#forRecipes ??= await this.#engine.connect({ readonly: true, isInternal: true });
    return runRecipe(this.#forRecipes, recipe, source, rows);
  }

  async close(): Promise<void> {
    await Promise.all([this.#connection.close(), this.#forRecipes?.close()]);
  }

  #run(...statements: readonly string[]): Promise<readonly (readonly Row[])[]> {
    return runQueries(
      this.#connection,
      statements.map((sql) => ({ sql, args: [] })),
    );
  }
}
