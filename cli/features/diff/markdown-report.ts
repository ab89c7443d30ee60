/**
 * Formats a diff as Markdown, for a comment on a pull request. More people can read a comment than the database, so
 * the summary counts rows and shows none of their values.
 */
import type { SummaryEvent } from '../../../client/features/diff/differences.ts';
import { printable, printableLine } from '../../terminal/width.ts';
import { numberText } from './differences-report.ts';
import { plural } from '../../text/plural.ts';

/** The two lists together stay below 65,536 characters, the limit of a comment on GitHub. */
const MAX_SCHEMA_CHARS = 40_000;
const MAX_TABLES_CHARS = 20_000;

export function diffMarkdown(from: string, to: string, events: readonly SummaryEvent[]): string {
  const title = `### Database changes from ${code(from)} to ${code(to)}`;
  const schema = events.flatMap(schemaLines);
  const tables = events.filter((event) => event.kind === 'rest');
  if (schema.length + tables.length === 0) return `${title}\n\nNo differences.\n`;
  const total = (count: 'inserts' | 'updates' | 'deletes'): number =>
    tables.reduce((sum, table) => sum + table[count], 0);
  const changes = plural(events.filter(({ kind }) => kind === 'schema').length, 'schema change');
  const counts = `${total('inserts')} inserted, ${total('updates')} changed, ${total('deletes')} deleted`;
  const rows = tables.map(
    ({ table, inserts, updates, deletes }) =>
      `| ${code(table).replaceAll('|', '\\|')} | ${inserts} | ${updates} | ${deletes} |`,
  );
  const blocks = [
    title,
    `${changes}. Rows: ${counts} in ${plural(tables.length, 'table')}.`,
    ...limited(schema, MAX_SCHEMA_CHARS, 'schema change', fenced),
    ...limited(
      rows,
      MAX_TABLES_CHARS,
      'table',
      (text) => `| table | inserted | changed | deleted |\n| --- | ---: | ---: | ---: |\n${text}`,
    ),
  ];
  return `${blocks.join('\n\n')}\n`;
}

/** Returns one entry of the diff block, or none. */
function schemaLines(event: SummaryEvent): string[] {
  const marked = (sign: string, sql: string): string =>
    printable(sql.replaceAll('\r\n', '\n')).replace(/^/gm, `${sign} `);
  if (event.kind === 'number') return event.table === null ? [`! ${numberText(event)}`] : [];
  if (event.kind !== 'schema') return [];
  if (event.change === 'altered') return [`${marked('-', event.before ?? '')}\n${marked('+', event.sql)}`];
  return [marked(event.change === 'created' ? '+' : '-', event.sql)];
}

/** Returns a block of the entries that fit, and a sentence that counts the others. */
function limited(
  entries: readonly string[],
  maxChars: number,
  what: string,
  block: (text: string) => string,
): string[] {
  let spareChars = maxChars;
  const shown = entries.filter(({ length }) => {
    const fits = length < spareChars;
    if (fits) spareChars -= length + 1;
    return fits;
  });
  const omitted = entries.length - shown.length;
  return [
    ...(shown.length === 0 ? [] : [block(shown.join('\n'))]),
    ...(omitted === 0 ? [] : [`Not shown: ${plural(omitted, what)}. \`tidemark diff\` shows everything.`]),
  ];
}

/** Every line of the text begins with a sign, so none can close the block. */
function fenced(text: string): string {
  return `\`\`\`diff\n${text}\n\`\`\``;
}

/** Returns a code span, in which Markdown, HTML and mentions stay text. */
function code(name: string): string {
  const text = printableLine(name);
  const longest = (text.match(/`+/g) ?? []).reduce((most, { length }) => Math.max(most, length), 0);
  const fence = '`'.repeat(longest + 1);
  return longest === 0 && text !== '' ? `\`${text}\`` : `${fence} ${text} ${fence}`;
}
