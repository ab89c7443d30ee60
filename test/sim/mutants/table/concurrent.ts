/** The rules of concurrent transactions, and of the replay of deferred ones. */
import type { Mutant } from '../mutant.ts';

function mutant(name: string, rule: string, file: string, find: string, replace: string): Mutant {
  const edits = [{ file: `compute-node/${file}.ts`, find, replace }];
  return { name: `concurrent-${name}`, rule, arena: 'concurrent', edits };
}

const REPLAY = 'engine/worker/replay/replay';
const OWN_REPLAY = 'features/concurrent/replay';
const ROWIDS = 'features/concurrent/reserved-rowids';
const OVERTAKING = 'features/concurrent/overtaking';
const INPUTS = 'engine/worker/replay/statement-inputs';

export const CONCURRENT_MUTANTS: readonly Mutant[] = [
  mutant(
    'rows-not-compared',
    'A replay compares every row that the client received.',
    REPLAY,
    'return Object.is(now, before);',
    'return true;',
  ),
  mutant(
    'new-schema-changes-other-rows',
    'A replay under another schema must make the same changes.',
    OWN_REPLAY,
    'hasNewSchema && !hasSameChanges(handle, reruns)',
    'false',
  ),
  mutant(
    'affected-rows-not-compared',
    'A replay compares the number of affected rows.',
    REPLAY,
    'now.affectedRows === before.affectedRows &&',
    '',
  ),
  mutant(
    'rowid-not-compared',
    'A replay compares last_insert_rowid, which every result carries.',
    REPLAY,
    'now.lastInsertRowid === before.lastInsertRowid &&',
    '',
  ),
  mutant(
    'failures-not-replayed',
    'Failed statements are replayed too, because the client learned from them.',
    'engine/worker/replay/transcript',
    'this.statements.push({',
    "if (outcome.kind === 'ok') this.statements.push({",
  ),
  mutant(
    'rowids-not-reserved',
    'Concurrent inserts into one table get different rowids.',
    ROWIDS,
    'if (isPrivate) counter.reserved = last;',
    'if (isPrivate) counter.reserved = null;',
  ),
  mutant(
    'rowids-not-avoided',
    'The holder of the writer lock avoids reserved rowids.',
    ROWIDS,
    'return isPrivate || first !== natural ?',
    'return isPrivate ?',
  ),
  mutant(
    'taken-rowid-replaced',
    'A replay checks that its reserved rowids are still unused.',
    ROWIDS,
    'if (integerOf(handle, taken, [first, last]) !== null) return false;',
    '',
  ),
  mutant(
    'autoincrement-reused',
    'AUTOINCREMENT never uses the rowid of a deleted row again.',
    ROWIDS,
    'return !key.isAutoincrement || first > counter.suspect;',
    'return true;',
  ),
  mutant(
    'overtaken-scan-commits',
    'An overtaken transaction must not scan a table that holds one of its kept values.',
    OVERTAKING,
    '(table) => tables.has(table)',
    '() => false',
  ),
  mutant(
    'overtaken-changes-differ',
    'An overtaken transaction must make the same changes as on its snapshot.',
    OVERTAKING,
    'isSameChanges(handle, recorded.changes, changes)',
    'true',
  ),
  mutant(
    'overtaken-time-ignored',
    'A later time overtakes a transaction, as a higher rowid does.',
    OVERTAKING,
    '?? latestTimeMs) < latestTimeMs',
    '?? latestTimeMs) < 0',
  ),
  mutant(
    'overtaking-forgotten',
    'A transaction that continues after its replay remains overtaken.',
    OWN_REPLAY,
    'connection.overtakenTables = tables;',
    '',
  ),
  mutant(
    'failure-without-snapshot',
    'A failed statement fixes the snapshot.',
    'features/concurrent/steps',
    '.error)) handle.shareReadPoint();',
    '.error));',
  ),
  mutant(
    'clock-not-replayed',
    'A replayed statement reads the same time as in its first run.',
    INPUTS,
    'inputs.timeMs ??= Date.now();',
    'inputs.timeMs = Date.now();',
  ),
  mutant(
    'randomness-not-replayed',
    'A replayed statement draws the same random numbers as in its first run.',
    INPUTS,
    'inputs.seed ??= ',
    'inputs.seed = ',
  ),
  mutant(
    'counts-not-restored',
    'A replay starts from the same changes() and last_insert_rowid().',
    REPLAY,
    'if (transcript.start !== null) handle.restoreCounts(transcript.start);',
    '',
  ),
  mutant(
    'continued-after-conflict',
    'After a conflict, statements are refused until ROLLBACK or BEGIN.',
    REPLAY,
    '  throw connection.lost;',
    '  const { lost } = connection;\n  connection.lost = null;\n  throw lost;',
  ),
  mutant(
    'script-not-locked',
    'A transaction takes the lock before a script, which is not recorded.',
    'features/concurrent/lock-rules',
    "handle.isWriting : kind !== 'rollback';",
    'handle.isWriting : false;',
  ),
  mutant(
    'statement-run-twice',
    'A write that exceeds a limit is undone before it runs again under the lock.',
    'engine/worker/replay/statement-run',
    'if (!this.statement.isQuery) this.#handle.rollbackTransaction();',
    '',
  ),
  mutant(
    'batch-not-locked',
    'A batch that contains its own COMMIT takes the lock, and cannot conflict.',
    'engine/worker/statement-execution',
    'isInteractive: () => !this.#endsLater(index),',
    'isInteractive: () => true,',
  ),
  mutant(
    'deferred-snapshot-lost',
    'A deferred transaction whose replay fails continues on its old snapshot.',
    REPLAY,
    'connection.givenReadPoint = snapshot;',
    '',
  ),
];
