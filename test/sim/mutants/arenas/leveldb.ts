/** Runs the case on the real LevelDB (test/support/storage/leveldb-cases.ts) whose title contains the hint's `title`. */
import { LEVELDB_CASES, runLevelDbCase } from '../../../support/storage/leveldb-cases.ts';
import { type Arena, fixedCase } from './arena.ts';

export function levelDb({ title }: Readonly<Record<string, unknown>>): Arena {
  const found = LEVELDB_CASES.find((whole) => whole.includes(String(title)));
  if (found === undefined) throw new Error(`there is no case '${title}'`);
  return fixedCase(() => runLevelDbCase(found));
}
