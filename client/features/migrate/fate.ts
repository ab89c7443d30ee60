/** Follows a table and its columns through a migration's statements. */
import {
  foldName,
  isSameName,
  keywordOf,
  type Token,
  tokensOf,
  verbOf,
} from '../../../compute-node/engine/sql/api.ts';
import type { ObservedStatement } from './copied-columns.ts';

export interface Fate {
  /** The names under which the table's rows may be found, the likeliest first. A dropped table has none, unless it was copied. */
  readonly names: readonly string[];
  /** The new name of each column that was neither dropped nor left out of a rebuild's copy. */
  readonly columns: ReadonlyMap<string, string>;
  readonly isRebuilt: boolean;
}

export function fateOf(
  statements: readonly ObservedStatement[],
  table: string,
  columnNames: readonly string[],
): Fate {
  let names = [table];
  let isRebuilt = false;
  const columns = new Map(columnNames.map((name) => [name, name]));
  /** The columns that were read to fill another table. */
  const copied = new Set<string>();
  const isTable = (token: Token | undefined): boolean =>
    names.some((name) => isSameName(name, token?.text ?? ''));
  for (const { sql, reads } of statements) {
    for (const read of reads)
      if (names.some((name) => isSameName(name, read.table))) copied.add(foldName(read.column));
    const verb = verbOf(sql);
    if (verb !== 'ALTER' && verb !== 'DROP') continue;
    const tokens = tokensOf(sql);
    const words = tokens.map(keywordOf);
    if (verb === 'ALTER') {
      const [target, action, ...rest] = tokens.slice(words[3] === '.' ? 4 : 2);
      if (!isTable(target)) continue;
      const last = rest.at(-1)?.text ?? '';
      const change = keywordOf(action);
      if (change === 'RENAME' && rest.length === 2) names = [last];
      else if (change === 'RENAME' || change === 'DROP') {
        const subject = change === 'DROP' ? last : (rest.at(-3)?.text ?? '');
        const [old] = [...columns].find(([, name]) => isSameName(name, subject)) ?? [];
        if (old !== undefined && change === 'DROP') columns.delete(old);
        else if (old !== undefined) columns.set(old, last);
      }
    } else {
      if (words[1] !== 'TABLE' || !isTable(tokens.at(-1))) continue;
      if (copied.size === 0) return { names: [], columns, isRebuilt };
      for (const [old, name] of columns) if (!copied.has(foldName(name))) columns.delete(old);
      names = [...new Set([...names, table])];
      copied.clear();
      isRebuilt = true;
    }
  }
  return { names, columns, isRebuilt };
}
