/** Reads what statements do, as evidence that a file or a part of it repeats or undoes another. */
import {
  foldName,
  keywordOf,
  namesIn,
  statementsIn,
  tokensOf,
  verbOf,
} from '../../../../compute-node/engine/sql/api.ts';

export interface Effect {
  readonly sql: string;
  /** Adding a column counts as CREATE, and dropping one as DROP. */
  readonly verb: string;
  /** The object or the column that the statement changes. All names are in lower case. */
  readonly target: string;
  /** The same, except that a column is replaced by its table. */
  readonly table: string;
  /** The columns that an UPDATE may set. For other statements, it has the target. */
  readonly changed: readonly string[];
  readonly names: ReadonlySet<string>;
}

const BEFORE_TARGET =
  /^(?:OR|ROLLBACK|ABORT|REPLACE|FAIL|IGNORE|INTO|FROM|TEMP|TEMPORARY|UNIQUE|VIRTUAL|TABLE|INDEX|VIEW|TRIGGER|COLUMN|IF|NOT|EXISTS|MAIN|\.)$/;

/** Leaves out the statements that change neither the schema nor rows. */
export function effectsOf(script: string): readonly Effect[] {
  return [...statementsIn(script)].flatMap(({ sql }) => {
    let verb = verbOf(sql);
    if (!/^(?:CREATE|ALTER|DROP|INSERT|REPLACE|UPDATE|DELETE)$/.test(verb)) return [];
    const tokens = tokensOf(sql);
    const words = tokens.map(keywordOf);
    const nameAfter = (word: string): string =>
      foldName(
        tokens.find((_, at) => at > words.indexOf(word) && !BEFORE_TARGET.test(words[at] ?? ''))?.text ?? '',
      );
    const table = nameAfter(verb);
    if (verb === 'ALTER') verb = words.find((word) => word === 'ADD' || word === 'DROP') ?? verb;
    const [target, names] = [nameAfter(verb), new Set(namesIn(tokens).map(foldName))];
    const set = tokens.filter((_, at) => words[at + 1] === '=' && /^(?:SET|,)$/.test(words[at - 1] ?? ''));
    const columns = /(?:SET|,)\s*\([^()]*\)\s*=/i.test(sql)
      ? [...names]
      : set.map(({ text }) => foldName(text));
    const changed = verb === 'UPDATE' ? columns : [target];
    return { sql, verb: verb === 'ADD' ? 'CREATE' : verb, target, table, changed, names };
  });
}

export function writesRows({ verb }: Effect): boolean {
  return /^(?:INSERT|REPLACE|UPDATE|DELETE)$/.test(verb);
}

export function destroys({ verb }: Effect): boolean {
  return /^(?:UPDATE|DELETE|DROP)$/.test(verb);
}

/** Returns true if a statement drops what an earlier one has created, or deletes where one has inserted. */
export function undoes(effect: Effect | undefined, earlier: readonly Effect[]): boolean {
  const opposite = effect?.verb === 'DROP' ? 'CREATE' : effect?.verb === 'DELETE' ? 'INSERT' : null;
  return earlier.some(({ verb, target }) => verb === opposite && target === effect?.target);
}

/** Returns true if a later statement changes what an earlier one has changed, unless that only served another. */
export function reverses(later: readonly Effect[], earlier: readonly Effect[]): boolean {
  const serves = ({ target, table }: Effect, old: Effect): boolean => {
    if (!old.names.has(target)) return false;
    if (old.table !== table) return writesRows(old) || (old.names.has('table') && old.names.has('select'));
    return (
      /^CREATE\s+TEMP/i.test(old.sql) || (old.verb === 'UPDATE' && ![table, ...old.changed].includes(target))
    );
  };
  const meets = (one: Effect, old: Effect): boolean => {
    if (old.verb === 'CREATE') return one.verb === 'DROP' && [old.target, old.table].includes(one.target);
    const key = /\bWHERE\b[^']*(?:[^!<>]=|IN\s*\()\s*('[^']*')/i.exec(one.sql)?.[1];
    if (old.verb === 'INSERT' && key !== undefined && !old.sql.includes(key)) return false;
    return old.names.has(one.table) && old.changed.some((name) => one.names.has(name));
  };
  return later.some(
    (one) => earlier.some((old) => meets(one, old)) && !earlier.some((old) => serves(one, old)),
  );
}
