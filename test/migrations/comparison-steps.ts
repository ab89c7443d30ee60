/** Generates the steps whose result depends on a column's affinity or collation, which no expression shows. */
import { pickOrNull } from './applications.ts';
import { type Expression, expressionOf, readable } from './expressions.ts';
import { backfill, deleteRows, optionalColumn, type RowContext, update } from './row-steps.ts';
import { type Column, type Table, TYPES } from './schema.ts';
import { addColumn, droppable, rebuildWith } from './steps.ts';

/** Each condition selects other rows than with the default collation. */
const COLLATED_CONDITIONS = [
  ['NOCASE', "? = 'NEW' OR ? > 'G'"],
  ['NOCASE', "? BETWEEN 'E' AND 'O'"],
  ['RTRIM', "? IN ('new ', 'done  ', 'none ')"],
] as const;

function selectBy(context: RowContext, table: Table, condition: Expression): string[] {
  return context.random.pick([backfill, backfill, deleteRows])(context, table, condition);
}

/** Gives a column another definition, by a rebuild that copies it as it is. */
function redefine(context: RowContext, table: Table, column: Column): string[] {
  return rebuildWith(context, table, () => {
    table.columns = table.columns.map((old) => (old.id === column.id ? column : old));
    return [];
  });
}

/** Lets a column's affinity turn numbers into texts or the reverse, and then compares the column with a number. */
export function compareByAffinity(context: RowContext, table: Table): string[] {
  const { random, schema, lineage } = context;
  const integers = droppable(schema, table).filter(({ kind }) => kind === 'integer');
  const old = random.chance(0.7) ? pickOrNull(random, integers) : null;
  const column: Column = old
    ? { ...old, kind: 'text' }
    : optionalColumn(context, table, random.pick(['text', 'integer']));
  const number = '(unicode(substr(hex(?), -1)) % 13)';
  const value = expressionOf(
    column.kind === 'text' ? number : `${number} || ''`,
    random.pick(readable(table)),
  );
  const statements = old
    ? redefine(context, table, column)
    : [...addColumn(context, table, column), update(context, table, column, value, null)];
  lineage.set(table, column, expressionOf(`CAST(? AS ${TYPES[column.kind]})`, column));
  return [...statements, ...selectBy(context, table, expressionOf('? > 5', column))];
}

/** Gives a column or a copy of it a collation, and then compares it with a text. */
export function compareByCollation(context: RowContext, table: Table): string[] | null {
  const { random, schema } = context;
  const texts = droppable(schema, table).filter(({ kind }) => kind === 'status' || kind === 'text');
  const old = pickOrNull(random, texts);
  if (old === null) return null;
  const [collation, condition] = random.pick(COLLATED_CONDITIONS);
  const isCopied = random.chance(0.4);
  const column = { ...(isCopied ? optionalColumn(context, table, 'text') : old), collation };
  const statements = isCopied
    ? [...addColumn(context, table, column), update(context, table, column, expressionOf('?', old), null)]
    : redefine(context, table, column);
  return [...statements, ...selectBy(context, table, expressionOf(condition, column))];
}
