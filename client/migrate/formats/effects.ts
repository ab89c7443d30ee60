/** Reads what statements do, as evidence that a file or a part of it repeats or undoes another. */
import {
  foldName,
  keywordOf,
  namesIn,
  statementsIn,
  tokensOf,
  verbOf,
} from '../../../compute-node/engine/sql/api.ts';

export interface Effect {
  readonly sql: string;
  /** Adding a column counts as CREATE, and dropping one as DROP. */
  readonly verb: string;
  /** The object or the column that the statement changes. All names are in lower case. */
  readonly target: string;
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
    if (verb === 'ALTER') verb = words.find((word) => word === 'ADD' || word === 'DROP') ?? verb;
    const target = tokens.slice(words.indexOf(verb) + 1).find((one) => !BEFORE_TARGET.test(keywordOf(one)));
    const names = new Set([...namesIn(tokens)].map(foldName));
    return { sql, verb: verb === 'ADD' ? 'CREATE' : verb, target: foldName(target?.text ?? ''), names };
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
