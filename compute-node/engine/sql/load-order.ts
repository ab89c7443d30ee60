/** Explains the errors of a script that fills a table before the table that its foreign key refers to. */
import { firstWords } from './words.ts';

/** The fields of a SqlError that the advice depends on. */
interface Failure {
  readonly extendedCode: string | null;
  readonly message: string;
  readonly nextStep?: string | undefined;
}

/** SQLite names the schema of a missing parent table, but not that of a table which a statement names. */
const MISSING_PARENT = /^no such table: main\./;
const ADVICE =
  'If this is a dump that fills a table before the one that its foreign key refers to, load it again into an empty volume after `PRAGMA foreign_keys = OFF`, and then run `PRAGMA foreign_key_check`.';

/** Returns the error of a script's INSERT, with advice if the order of the script may have caused it. */
export function withLoadOrderAdvice<T extends Failure>(error: T): T {
  const isOrder = error.extendedCode === 'SQLITE_CONSTRAINT_FOREIGNKEY' || MISSING_PARENT.test(error.message);
  return isOrder && error.nextStep === undefined ? { ...error, nextStep: ADVICE } : error;
}

/** Returns true if the script begins like a dump that expects to be run in one transaction. */
export function defersForeignKeys(script: string): boolean {
  return firstWords(script, 2).join(' ') === 'PRAGMA DEFER_FOREIGN_KEYS';
}
