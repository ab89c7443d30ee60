/** Reads which object a CREATE, ALTER or DROP statement is about, and what an ALTER TABLE does to it. */
import { foldName } from './names.ts';
import { statementTokens } from './script.ts';
import { textOf } from './syntax.ts';
import { type ColumnDefinition, columnOf } from './table-definition.ts';
import { TokenReader } from './token-reader.ts';
import { firstWords } from './words.ts';

export interface SchemaHead {
  readonly verb: 'CREATE' | 'ALTER' | 'DROP';
  /** A virtual table is a TABLE. */
  readonly type: 'TABLE' | 'INDEX' | 'VIEW' | 'TRIGGER';
  /** As it is written, or null if the statement names none. CREATE TEMP names `temp`. */
  readonly schema: string | null;
  readonly name: string;
  readonly isUnique: boolean;
  /** True with IF EXISTS or IF NOT EXISTS. */
  readonly isConditional: boolean;
}

export interface SchemaStatement extends SchemaHead {
  /** The query of a view, or of CREATE TABLE … AS. */
  readonly query: string | null;
  /** Null unless the statement is an ALTER TABLE. */
  readonly alteration: Alteration | null;
}

export type Alteration =
  | { readonly kind: 'rename-table'; readonly newName: string }
  | { readonly kind: 'rename-column'; readonly column: string; readonly newName: string }
  | { readonly kind: 'add-column'; readonly declaration: ColumnDefinition }
  | { readonly kind: 'drop-column'; readonly column: string }
  /** libSQL's `ALTER COLUMN c TO c TEXT NOT NULL`. */
  | { readonly kind: 'redeclare-column'; readonly column: string; readonly declaration: ColumnDefinition }
  /** `ALTER COLUMN c SET NOT NULL`, or `DROP NOT NULL`. */
  | { readonly kind: 'constrain-column' }
  | { readonly kind: 'add-constraint' }
  | { readonly kind: 'drop-constraint' };

const VERBS = ['CREATE', 'ALTER', 'DROP'] as const;

/** Reads the first statement of `sql`. Returns null for any other kind, after reading only its first word. */
export function schemaStatementOf(sql: string): SchemaStatement | null {
  const [first] = firstWords(sql, 1);
  if (!VERBS.some((verb) => verb === first)) return null;
  const reader = new TokenReader(statementTokens(sql));
  const head = readHead(reader);
  if (head === null) return null;
  if (head.verb === 'ALTER') return { ...head, query: null, alteration: readAlteration(sql, reader) };
  // A view may name its columns.
  if (head.type === 'VIEW') reader.group();
  return { ...head, query: reader.take('AS') ? textOf(sql, reader.rest()) : null, alteration: null };
}

/** Reads a statement up to the name of its object. */
export function readHead(reader: TokenReader): SchemaHead | null {
  const verb = reader.takeOneOf(...VERBS);
  const isTemporary = reader.takeOneOf('TEMP', 'TEMPORARY') !== null;
  const isUnique = reader.takeOneOf('UNIQUE', 'VIRTUAL') === 'UNIQUE';
  const type = reader.takeOneOf('TABLE', 'INDEX', 'VIEW', 'TRIGGER');
  const isConditional =
    verb === 'CREATE' ? reader.take('IF', 'NOT', 'EXISTS') : verb === 'DROP' && reader.take('IF', 'EXISTS');
  const object = reader.qualifiedName();
  if (verb === null || type === null || object === null) return null;
  const schema = object.schema ?? (isTemporary ? 'temp' : null);
  return { verb, type, schema, name: object.name, isUnique, isConditional };
}

/** Returns true if the statement names the temporary schema. */
export function isTemporary({ schema }: SchemaHead): boolean {
  return foldName(schema ?? '') === 'temp';
}

function readAlteration(sql: string, reader: TokenReader): Alteration | null {
  if (reader.take('RENAME', 'TO')) return { kind: 'rename-table', newName: reader.name() ?? '' };
  if (reader.take('ADD', 'CONSTRAINT') || reader.take('ADD', 'CHECK')) return { kind: 'add-constraint' };
  if (reader.take('DROP', 'CONSTRAINT')) return { kind: 'drop-constraint' };
  const action = reader.takeOneOf('RENAME', 'ADD', 'DROP', 'ALTER');
  const saysColumn = reader.take('COLUMN');
  if (action === 'ADD') {
    const declaration = columnOf(sql, reader.rest());
    return declaration === null ? null : { kind: 'add-column', declaration };
  }
  const column = reader.name();
  if (action === null || column === null) return null;
  if (action === 'DROP') return { kind: 'drop-column', column };
  if (!reader.take('TO')) return action === 'ALTER' ? { kind: 'constrain-column' } : null;
  if (action === 'RENAME') return { kind: 'rename-column', column, newName: reader.name() ?? '' };
  const declaration = saysColumn ? columnOf(sql, reader.rest()) : null;
  return declaration === null ? null : { kind: 'redeclare-column', column, declaration };
}
