/** Reads from a table's definition how SQLite compares the values of each column. */
import { keywordOf, outsideParentheses } from '../../../compute-node/engine/sql/syntax.ts';
import { definitionOf } from '../../../compute-node/engine/sql/table-definition.ts';
import { tokensOf } from '../../../compute-node/engine/sql/tokens.ts';
import { type Affinity, affinityOf } from '../../../compute-node/engine/worker/sqlite/table-layout.ts';

export interface ColumnRules {
  readonly affinity: Affinity;
  /** Its name in upper case. */
  readonly collation: string;
}

export function rulesReader(createTable: string): (name: string, declaredType: string) => ColumnRules {
  const { columns } = definitionOf(createTable);
  // The options follow CREATE, TABLE and the table's name.
  const isStrict = outsideParentheses(tokensOf(createTable)).map(keywordOf).includes('STRICT', 3);
  return (name, declaredType) => {
    const tokens = outsideParentheses(columns.find((column) => column.name === name)?.tokens ?? []);
    const collation = tokens.findLast((_, at) => keywordOf(tokens[at - 1]) === 'COLLATE');
    return {
      affinity: affinityOf(declaredType, isStrict),
      collation: collation?.text.toUpperCase() ?? 'BINARY',
    };
  };
}
