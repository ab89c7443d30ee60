/** Reads a CREATE INDEX statement. */
import { readHead } from './schema-statement.ts';
import { statementTokens } from './script.ts';
import { splitAtCommas, textOf } from './syntax.ts';
import { TokenReader } from './token-reader.ts';
import type { Token } from './tokens.ts';
import { quoted } from './names.ts';
import { WAS_UNIQUE } from './table-definition.ts';

export interface IndexStatement {
  /** Null if the name has no schema. */
  readonly schema: string | null;
  readonly name: string;
  readonly table: string;
  readonly isUnique: boolean;
  /** The columns or expressions, each with its COLLATE and its order. */
  readonly keys: readonly (readonly Token[])[];
  /** The condition of a partial index, or null. */
  readonly where: string | null;
  /** The tokens after the table's name, which say all that the index holds. */
  readonly contents: readonly Token[];
}

/** Returns null for any other statement, and for the empty text of a constraint's index. */
export function indexDefinitionOf(sql: string): IndexStatement | null {
  const tokens = statementTokens(sql);
  const reader = new TokenReader(tokens);
  const head = readHead(reader);
  if (head?.verb !== 'CREATE' || head.type !== 'INDEX') return null;
  // libSQL allows `USING method` here.
  reader.until(() => reader.take('ON'));
  const table = reader.name() ?? '';
  const contents = tokens.slice(reader.at);
  const keys = splitAtCommas(reader.group() ?? []);
  const where = reader.take('WHERE') ? textOf(sql, reader.rest()) : null;
  return { schema: head.schema, name: head.name, table, isUnique: head.isUnique, keys, where, contents };
}

export function isUniqueIndex(sql: string): boolean {
  return indexDefinitionOf(sql)?.isUnique === true;
}

/** Returns the stored definition of an index without its UNIQUE. */
export function asOrdinaryIndex(sql: string): string {
  const tokens = statementTokens(sql);
  const reader = new TokenReader(tokens);
  const name = quoted(readHead(reader)?.name ?? '');
  return `CREATE INDEX ${name} ${WAS_UNIQUE} ${sql.slice(tokens[reader.at]?.at)}`;
}
