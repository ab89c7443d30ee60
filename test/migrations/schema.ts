/** Models an application's schema, and writes its tables as SQL in the style of its migration tool. */

export type Tool = 'drizzle' | 'prisma' | 'none';

export const TYPES = {
  serial: 'INTEGER',
  code: 'TEXT',
  text: 'TEXT',
  status: 'TEXT',
  flag: 'INTEGER',
  integer: 'INTEGER',
  real: 'REAL',
  low: 'REAL',
  high: 'REAL',
  blob: 'BLOB',
  vector: 'F32_BLOB(3)',
  token: 'TEXT',
  moment: 'INTEGER',
  date: 'TEXT',
} as const;

/** Determines a column's type and values. `serial` and `code` identify rows; `low` and `high` bound a range. */
export type ColumnKind = keyof typeof TYPES;

/** Tells whether columns of this kind are meant for random ids or the time. */
export function isStamp(kind: ColumnKind): boolean {
  return kind === 'token' || kind === 'moment' || kind === 'date';
}

export interface Column {
  /** Stays the same when the column is renamed. A new column with an old name has another id. */
  readonly id: string;
  readonly kind: ColumnKind;
  name: string;
  isRequired: boolean;
  /** An SQL literal, or for a stamp an expression in parentheses. */
  defaultValue: string | null;
  /** The share of written values that are NULL: 1 for a column that is empty at first. */
  readonly nullShare: number;
  /** Set if the migration gives the column values that differ between runs. */
  readonly volatile?: 'random' | 'clock';
  readonly collation?: 'NOCASE' | 'RTRIM';
  readonly parent?: { table: string; readonly onDelete: 'CASCADE' | 'SET NULL' | 'RESTRICT' };
}

export interface Table {
  name: string;
  /** How the key is declared. `rowid` and `autoincrement` are an INTEGER PRIMARY KEY. */
  readonly key: 'rowid' | 'autoincrement' | 'primary' | 'without-rowid' | 'none';
  /** The ids of the columns by which the application finds a row. They are the key, if there is one. */
  readonly identity: readonly string[];
  /** Set for a virtual table that the application writes itself. */
  readonly module?: 'fts5' | 'rtree';
  columns: Column[];
  hasCheck: boolean;
  /** The names that its columns had earlier. */
  readonly formerNames: string[];
}

/** Something that is built on columns of a table. features.ts has its SQL. */
export interface Feature {
  readonly kind:
    | 'index'
    | 'unique-index'
    | 'partial-index'
    | 'vector-index'
    | 'view'
    | 'audit'
    | 'guard'
    | 'external-search'
    | 'copied-search'
    | 'copied-rtree';
  readonly name: string;
  readonly table: string;
  /** Column ids. */
  readonly columns: readonly string[];
}

export interface Schema {
  readonly tool: Tool;
  /** Parents precede their children. The audit log and the tool's journal are not listed. */
  tables: Table[];
  features: Feature[];
}

const KEYWORDS = ['group', 'order', 'check'];
const BARE_NAME = /^[\w$\u0080-\uffff]+$/;

export function quote({ tool }: Schema, name: string): string {
  if (tool === 'drizzle') return `\`${name}\``;
  if (tool === 'prisma') return `"${name}"`;
  if (BARE_NAME.test(name) && !KEYWORDS.includes(name)) return name;
  return name.length % 2 === 0 ? `[${name}]` : `"${name}"`;
}

export function tableOf(schema: Schema, name: string): Table | undefined {
  return schema.tables.find((table) => table.name === name);
}

export function columnOf(table: Table, id: string): Column | undefined {
  return table.columns.find((column) => column.id === id);
}

/** Returns the quoted names of the columns with these ids. */
export function namesOf(schema: Schema, table: Table, ids: readonly string[]): string[] {
  return ids.map((id) => quote(schema, columnOf(table, id)!.name));
}

export function hasIntegerKey({ key }: Table): boolean {
  return key === 'rowid' || key === 'autoincrement';
}

export function childrenOf(schema: Schema, { name }: Table): Table[] {
  return schema.tables.filter(({ columns }) => columns.some(({ parent }) => parent?.table === name));
}

/** Returns what follows the column's name in its definition, without keys. */
export function typeAndConstraints({ kind, isRequired, defaultValue, collation }: Column): string {
  const type = collation === undefined ? TYPES[kind] : `${TYPES[kind]} COLLATE ${collation}`;
  return `${type}${isRequired ? ' NOT NULL' : ''}${defaultValue === null ? '' : ` DEFAULT ${defaultValue}`}`;
}

export function columnSql(schema: Schema, column: Column): string {
  const comment = schema.tool === 'none' && column.kind === 'flag' ? " /* it's 0, or 1) */" : '';
  const definition = `${quote(schema, column.name)}${comment} ${typeAndConstraints(column)}`;
  return column.parent === undefined ? definition : `${definition} ${referenceSql(schema, column.parent)}`;
}

function referenceSql(schema: Schema, { table, onDelete }: NonNullable<Column['parent']>): string {
  const parent = tableOf(schema, table)!;
  const key = namesOf(schema, parent, parent.identity);
  return `REFERENCES ${quote(schema, table)} (${key}) ON DELETE ${onDelete} ON UPDATE CASCADE`;
}

export function createTableSql(schema: Schema, table: Table, name: string = table.name): string {
  const quoted = quote(schema, name);
  if (table.module !== undefined) {
    const columns = table.columns.map((column) => column.name).filter((column) => column !== 'rowid');
    return `CREATE VIRTUAL TABLE ${quoted} USING ${table.module}(${columns.join(', ')})`;
  }
  const key = namesOf(schema, table, table.identity);
  const inlineKey = table.key !== 'none' && key.length === 1 ? table.identity[0] : null;
  // The tools declare foreign keys after the columns.
  const isInline = schema.tool === 'none';
  const parts = table.columns.map((column) => {
    const sql = columnSql(schema, isInline ? column : { ...column, parent: undefined });
    if (column.id !== inlineKey) return sql;
    return `${sql} PRIMARY KEY${table.key === 'autoincrement' ? ' AUTOINCREMENT' : ''}`;
  });
  if (key.length > 1) parts.push(`PRIMARY KEY (${key.join(', ')})`);
  for (const { name: column, parent } of isInline ? [] : table.columns) {
    if (parent === undefined) continue;
    const label = schema.tool === 'prisma' ? `CONSTRAINT "${table.name}_${column}_fkey" ` : '';
    parts.push(`${label}FOREIGN KEY (${quote(schema, column)}) ${referenceSql(schema, parent)}`);
  }
  if (table.hasCheck) parts.push(`CHECK (length(${key[0]}) < 100)`);
  return `CREATE TABLE ${quoted} (${parts.join(', ')})${table.key === 'without-rowid' ? ' WITHOUT ROWID' : ''}`;
}
