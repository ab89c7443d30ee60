/** Parses the SELECT that chooses the rows to restore: `*` from one table, with any conditions. Pure. */
import { TidemarkError } from '../../src/base/errors.ts';
import { quoted } from '../engine/sql/names.ts';
import { tokensOf } from '../engine/sql/tokens.ts';

export interface RestoreSelect {
  readonly table: string;
  /** The name that qualifies the table's columns. */
  readonly alias: string;
  /** The text after the table's name: alias, joins, conditions, order and limit. */
  readonly rest: string;
}

const IDENTIFIER = ['"(?:[^"]|"")+"', '\\[[^\\]]+\\]', '`(?:[^`]|``)+`', '[\\p{L}_][\\p{L}\\p{N}_$]*'].join(
  '|',
);
const SELECT = new RegExp(
  `^\\s*select\\s+\\*\\s+from\\s+(${IDENTIFIER})(?:\\s+(?:as\\s+)?(${IDENTIFIER}))?(.*)$`,
  'isu',
);
/** Matches the keywords that can follow a table's name and are not an alias. */
const NO_ALIAS =
  /^(?:where|join|inner|left|right|full|cross|natural|order|limit|group|having|window|union|except|intersect|indexed|not)$/i;

/** Throws BAD_REQUEST. */
export function parseSelect(sql: string): RestoreSelect {
  const match = SELECT.exec(sql.replace(/;\s*$/, ''));
  const [, table, word, behind = ''] = match ?? [];
  if (table === undefined) {
    throw new TidemarkError(
      'BAD_REQUEST',
      'the rows must be selected with SELECT * FROM a table, with optional conditions',
      {
        nextStep: 'Example: SELECT * FROM orders WHERE customer = 7',
      },
    );
  }
  const isAlias = word !== undefined && !NO_ALIAS.test(word);
  const rest = word === undefined ? behind : ` ${word}${behind}`;
  refuseOtherRows(rest);
  return { table: unquoted(table), alias: isAlias ? word : table, rest };
}

/** Returns a SELECT of the `values` columns. A final newline ends any comment, so more SQL can follow. */
export function selectOf({ alias, rest }: RestoreSelect, table: string, values: readonly string[]): string {
  const list = values.map((name) => `${alias}.${quoted(name)}`).join(', ');
  return `SELECT ${list} FROM ${quoted(table)}${rest}\n`;
}

/** Rejects a compound SELECT, whose extra rows are not the table's and may order columns differently. */
function refuseOtherRows(rest: string): void {
  let depth = 0;
  for (const { kind, text } of tokensOf(rest)) {
    if (kind === 'other' && text === '(') depth += 1;
    if (kind === 'other' && text === ')') depth -= 1;
    const isCompound = kind === 'word' && depth === 0 && /^(?:union|except|intersect)$/i.test(text);
    if (!isCompound && depth >= 0) continue;
    throw new TidemarkError('BAD_REQUEST', `near "${text}": the rows must be selected with a single SELECT`, {
      nextStep: 'Move the other queries into a condition: … WHERE id IN (SELECT … UNION SELECT …)',
    });
  }
}

function unquoted(name: string): string {
  const first = name[0] ?? '';
  if (first === '"' || first === '`') return name.slice(1, -1).replaceAll(first + first, first);
  return first === '[' ? name.slice(1, -1) : name;
}
