/** Formats names and values as SQL, so that the reviewed text is exactly what runs. */
import { numberText } from '../../../cli/features/import/text/export-format.ts';
import { KEYWORDS } from '../../../compute-node/engine/sql/keywords.ts';
import type { Value } from '../../api/value.ts';

/** These names are no keywords, but have a special meaning. */
const SPECIAL_NAME = /^(?:true|false|rowid)$/i;

export function nameSql(name: string): string {
  return /^[a-z_][a-z0-9_]*$/i.test(name) && !KEYWORDS.has(name.toUpperCase()) && !SPECIAL_NAME.test(name)
    ? name
    : `"${name.replaceAll('"', '""')}"`;
}

export function valueSql(value: Value): string {
  switch (value.type) {
    case 'null':
      return 'NULL';
    case 'integer':
      return value.value;
    case 'float':
      return numberText(value.value);
    case 'text':
      return textSql(value.value);
    case 'blob':
      return `x'${hexOf(value.base64)}'`;
  }
}

/** SQL text ends at a NUL character, so each NUL is written as char(0). */
function textSql(text: string): string {
  const literal = (part: string): string => `'${part.replaceAll("'", "''")}'`;
  return text.includes('\0') ? `(${text.split('\0').map(literal).join(' || char(0) || ')})` : literal(text);
}

function hexOf(base64: string): string {
  return Array.from(atob(base64), (char) => char.charCodeAt(0).toString(16).padStart(2, '0')).join('');
}
