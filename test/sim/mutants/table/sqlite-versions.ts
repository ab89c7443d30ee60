/** Mutants of the rules that keep two versions of SQLite from giving wrong rows. */
import type { Mutant } from '../mutant.ts';

const WORKER = 'compute-node/engine/worker';
const TEST = 'test/unit/compute-node/engine/conversion/conversion.test.ts';
const GENERATED = 'generated schemas right from 3.54.1';

function mutant(
  name: string,
  rule: string,
  file: string,
  title: string,
  find: string,
  replace: string,
): Mutant {
  const edits = [{ file: `${WORKER}/${file}`, find, replace }];
  return { name: `sqlite-${name}`, rule, arena: 'tests', hint: { file: TEST, title }, edits };
}

export const SQLITE_VERSION_MUTANTS: readonly Mutant[] = [
  mutant(
    'foreign-index-read',
    'No query uses an index that another SQLite has computed.',
    'stamps/foreign-reads.ts',
    GENERATED,
    'this.mayHide && !isPragma',
    'false',
  ),
  mutant(
    'foreign-index-shortcut',
    "The planner's shortcuts avoid a hidden index too.",
    'stamps/schema-structs.ts',
    'not even for a shortcut',
    'isHidden ? never : 0',
    '0',
  ),
  mutant(
    'default-read-anew',
    'A row that lacks a column reads as in the stamped SQLite.',
    'stamps/foreign-reads.ts',
    GENERATED,
    'schema.replaceDefault(at, this.#constants.of(value));',
    'void [at, value];',
  ),
  mutant(
    'stored-columns-stale',
    'A conversion computes indexed stored columns again.',
    'conversion/rewrite-rows.ts',
    GENERATED,
    "generated === 'stored'",
    'generated === undefined',
  ),
  mutant(
    'cookie-kept',
    'A conversion makes every connection load the schema again.',
    'conversion/convert-tables.ts',
    'begun to read it',
    'Number(cookie) + 1',
    'Number(cookie)',
  ),
  mutant(
    'commit-unstamped',
    'Every commit has the stamp of the SQLite that made it.',
    'vfs/volume-file.ts',
    'precedes',
    'putStamp(stamped, version);',
    '',
  ),
];
