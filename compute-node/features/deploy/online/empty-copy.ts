/** A database in memory with a volume's schema and no rows. It reports what a statement would read and write. */
import { deferred } from '../../../../src/base/cleanup.ts';
import type { Row } from '../../diff/side.ts';
import {
  type BatchEvent,
  type Engine,
  type EngineConnection,
  type RunOptions,
  SqlFailure,
  type SqlValue,
  type Step,
} from '../../../engine/api.ts';
import { foldName } from '../../../engine/sql/names.ts';
import { isVirtual, shadowOwners } from '../../../engine/sql/virtual-table-definition.ts';
import { alterColumn } from '../../../engine/worker/handle/alter-column.ts';
import { parseColumnChange } from '../../../engine/worker/handle/column-change.ts';
import { createVectorIndex } from '../../vectors/create-index.ts';
import type { SchemaEditor } from '../../../engine/worker/handle/schema-editor.ts';
import { enableSqlean } from '../../sqlean/extension.ts';
import { PlainDatabase } from '../../../engine/worker/sqlite/plain-database.ts';
import { type Pointer, SqliteLibrary } from '../../../engine/worker/sqlite/sqlite-library.ts';
import { enableVectors } from '../../vectors/extension.ts';
import { createsVectorIndex } from '../../vectors/index-definition.ts';
import { enableRegexp } from '../../regexp/functions.ts';

/** Selects what `EmptyCopy.open` needs, in an order in which the objects can be created. */
export const SCHEMA_QUERY = `SELECT name, sql FROM sqlite_schema
  WHERE sql IS NOT NULL AND name NOT LIKE 'sqlite\\_%' ESCAPE '\\' ORDER BY type <> 'table', type = 'trigger', rowid`;

export interface SchemaDefinition {
  readonly name: string;
  readonly sql: string;
}

export interface EmptyTable extends SchemaDefinition {
  /** The schema and the name in lower case, as in `main.users`. */
  readonly id: string;
  readonly isVirtual: boolean;
}

/** One report of SQLite's authorizer. */
export interface Access {
  readonly kind: 'read' | 'insert' | 'update' | 'delete';
  /** The table's id. */
  readonly table: string;
  readonly column: string;
  /** The trigger or the view that makes the access. It is null for the statement and for a foreign key's action. */
  readonly through: string | null;
}

export interface ExplainedInstruction {
  readonly opcode: string;
  readonly isInTrigger: boolean;
  /** The id of the ordinary table that it opens for reading, or null. */
  readonly table: string | null;
}

const KINDS: Readonly<Record<number, Access['kind']>> = {
  9: 'delete',
  18: 'insert',
  20: 'read',
  // A SELECT has no table, but shows a trigger that reads and writes nothing.
  21: 'read',
  23: 'update',
};
const TABLES = ['main', 'temp']
  .map((schema) => `SELECT '${schema}', name, sql FROM ${schema}.sqlite_schema WHERE type = 'table'`)
  .join(' UNION ALL ');

let loading: Promise<{ readonly lib: SqliteLibrary; readonly authorizer: Pointer }> | undefined;
/** The list to which the authorizer adds. Statements run synchronously, so all copies can share it. */
let recorded: Access[] | null = null;

async function load(): Promise<{ readonly lib: SqliteLibrary; readonly authorizer: Pointer }> {
  const lib = await SqliteLibrary.load();
  enableRegexp(lib);
  enableVectors(lib);
  enableSqlean(lib);
  const authorizer = lib.callback('i(pipppp)', (_: Pointer, action: number, ...texts: Pointer[]) => {
    const kind = KINDS[action];
    if (kind === undefined || recorded === null) return 0;
    const [table, column, schema, through = null] = texts.map((text) => lib.string(text));
    recorded.push({
      kind,
      table: table == null ? '' : idOf(schema ?? 'main', table),
      column: column ?? '',
      through,
    });
    return 0;
  });
  return { lib, authorizer };
}

export function idOf(schema: string, table: string): string {
  return foldName(`${schema}.${table}`);
}

/** Its methods throw SqlFailure. */
export class EmptyCopy implements SchemaEditor, Pick<Engine, 'connect'> {
  readonly #lib: SqliteLibrary;
  readonly #plain: PlainDatabase;

  private constructor(lib: SqliteLibrary) {
    this.#lib = lib;
    this.#plain = PlainDatabase.open(lib, ':memory:');
  }

  /** `schema` has the rows of `SCHEMA_QUERY`. */
  static async open(schema: readonly SchemaDefinition[]): Promise<EmptyCopy> {
    loading ??= load();
    const { lib, authorizer } = await loading;
    const copy = new EmptyCopy(lib);
    const ownerOf = shadowOwners(schema);
    try {
      copy.execute('PRAGMA foreign_keys = OFF');
      for (const { name, sql } of schema) if (ownerOf(name) === null) copy.execute(sql);
    } catch (error) {
      copy.close();
      throw error;
    }
    lib.c.sqlite3_set_authorizer(copy.database, authorizer, 0);
    return copy;
  }

  get database(): Pointer {
    return this.#plain.pointer;
  }

  get isAutocommit(): boolean {
    return this.#lib.c.sqlite3_get_autocommit(this.database) !== 0;
  }

  get hasForeignKeys(): boolean {
    return this.queryRows('PRAGMA foreign_keys')[0]?.[0] === 1n;
  }

  execute(sql: string): void {
    this.#plain.execute(sql);
  }

  rollback(): void {
    if (!this.isAutocommit) this.execute('ROLLBACK');
  }

  queryRows(sql: string, args: readonly SqlValue[] = []): SqlValue[][] {
    return this.#plain.query(sql, args);
  }

  /** Returns the definitions from which `open` makes an equal copy. */
  schema(): readonly SchemaDefinition[] {
    return this.queryRows(SCHEMA_QUERY).map(([name, sql]) => ({ name: String(name), sql: String(sql) }));
  }

  /** Lists the ordinary and the virtual tables, including temporary ones. */
  tables(): readonly EmptyTable[] {
    const all = this.queryRows(TABLES).map(([schema, name, sql]) => {
      const definition = { name: String(name), sql: String(sql) };
      const id = idOf(String(schema), definition.name);
      return { ...definition, id, isVirtual: isVirtual(definition) };
    });
    const ownerOf = shadowOwners(all);
    return all.filter(({ name }) => ownerOf(name) === null && !/^sqlite_/i.test(name));
  }

  /** Runs a statement that changes the schema or a setting, as a volume would. */
  change(sql: string): void {
    const columnChange = parseColumnChange(sql);
    if (columnChange !== null) alterColumn(this.#lib, this, columnChange);
    else if (!(createsVectorIndex(sql) && createVectorIndex(this, sql))) this.execute(sql);
  }

  /** Only prepares the statement, because it may need rows to succeed. */
  accessesOf(sql: string): readonly Access[] {
    // The first use of a virtual table runs statements of its own.
    this.#plain.prepare(sql).finalize();
    return record(() => this.#plain.prepare(sql).finalize());
  }

  /** Returns the instructions of a statement and its triggers, without those for foreign keys. */
  programOf(sql: string): readonly ExplainedInstruction[] {
    const { hasForeignKeys } = this;
    this.execute('PRAGMA foreign_keys = OFF');
    const program = this.queryRows(`EXPLAIN ${sql}`);
    this.execute(`PRAGMA foreign_keys = ${hasForeignKeys}`);
    return program.map(([address, name, , rootPage = null, database], at) => {
      // The addresses of each trigger's instructions begin again at 0.
      const [opcode, isInTrigger] = [String(name), Number(address) !== at];
      if (opcode !== 'OpenRead' && opcode !== 'ReopenIdx') return { opcode, isInTrigger, table: null };
      const schema = database === 1n ? 'temp' : 'main';
      const owners = this.queryRows(`SELECT tbl_name FROM ${schema}.sqlite_schema WHERE rootpage = ?`, [
        rootPage,
      ]);
      return { opcode, isInTrigger, table: idOf(schema, String(owners[0] ?? 'sqlite_schema')) };
    });
  }

  /** Returns as much of a connection as planning a deployment needs. It has a copy of its own. */
  async connect(): Promise<EngineConnection> {
    const copy = await EmptyCopy.open(this.schema());
    const connection = {
      run: (steps: readonly Step[], options: RunOptions) => copy.#runSteps(steps, options),
      describe: async (sql: string) => ({ columns: copy.#resultNames(sql).map((name) => ({ name })) }),
      close: async () => copy.close(),
    };
    return connection as unknown as EngineConnection;
  }

  close(): void {
    this.#plain.close();
  }

  async #runSteps(steps: readonly Step[], { onEvent }: RunOptions): Promise<void> {
    for (const [step, { statement }] of steps.entries()) {
      let rows: readonly Row[];
      try {
        rows = this.queryRows(statement.sql, statement.args);
      } catch (error) {
        if (!(error instanceof SqlFailure)) throw error;
        return void (await onEvent({ kind: 'step-error', step, error: error.error }));
      }
      await onEvent({ kind: 'step-begin', step, columns: [] });
      await onEvent({ kind: 'rows', rows } as BatchEvent);
    }
  }

  #resultNames(sql: string): readonly string[] {
    const { c } = this.#lib;
    const statement = this.#plain.prepare(sql);
    const names = Array.from(
      { length: c.sqlite3_column_count(statement.pointer) },
      (_, at) => this.#lib.string(c.sqlite3_column_name(statement.pointer, at)) ?? '',
    );
    statement.finalize();
    return names;
  }
}

function record(work: () => void): readonly Access[] {
  const accesses: Access[] = [];
  recorded = accesses;
  using _ = deferred(() => {
    recorded = null;
  });
  work();
  return accesses;
}
