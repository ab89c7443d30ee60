/** The classifier of transaction statements, against SQLite's own autocommit flag. */
import { describe, expect, it } from 'vitest';
import {
  isOpenAfter,
  mayEndTransaction,
  transactionEffect,
} from '../../../../../compute-node/engine/sql/transaction-statement.ts';
import { PlainDatabase } from '../../../../../compute-node/engine/worker/sqlite/plain-database.ts';
import { SqliteLibrary } from '../../../../../compute-node/engine/worker/sqlite/sqlite-library.ts';
import { LostTransaction } from '../../../../../compute-node/session/lost-transaction.ts';
import { SeededRandom } from '../../../../support/seeded-random.ts';

const lib = await SqliteLibrary.load();
const NAMES = [
  'a',
  'A',
  '"a"',
  "'a'",
  '[a]',
  '`b`',
  'b',
  '"to"',
  'a$to',
  'a\u00a0to',
  'é1',
  '"a""b"',
  '[a"b]',
];
const GAPS = [' ', ' ', ' ', '\n\t', '/* to; */', ' -- to\n', ' \ufeff'];

function randomStatement(random: SeededRandom): string {
  const maybe = (...words: string[]): string[] => (random.chance(0.5) ? words : []);
  const transaction = maybe('TRANSACTION', ...maybe(random.pick(NAMES)));
  const savepoint = [...maybe('SAVEPOINT'), random.pick(NAMES)];
  const words = random.pick([
    ['BEGIN', ...maybe(random.pick(['DEFERRED', 'immediate', 'Exclusive'])), ...transaction],
    [random.pick(['COMMIT', 'end']), ...transaction],
    ['rollback', ...transaction],
    ['ROLLBACK', ...transaction, 'TO', ...savepoint],
    ['SAVEPOINT', random.pick(NAMES)],
    ['RELEASE', ...savepoint],
  ]);
  if (random.chance(0.2))
    words.splice(1 + random.below(words.length), random.below(2), random.pick(['x', 'TO', '1', ',', '']));
  const text = words.map((word) => word + (random.chance(0.02) ? '' : random.pick(GAPS))).join('');
  return `${random.pick(['', ';', ...GAPS])}${text}${random.pick(['', ';', '/* open'])}`;
}

describe('transaction statements', () => {
  it('leave a transaction open exactly when they do in SQLite', () => {
    const random = new SeededRandom(1);
    const db = PlainDatabase.open(lib, ':memory:');
    let history: string[] = [];
    const effects = new Set<string>();
    for (let i = 0; i < 20_000; i += 1) {
      const sql = randomStatement(random);
      const wasOpen = history.length > 0;
      lib.withString(sql, (at) => lib.c.sqlite3_exec(db.pointer, at, 0, 0, 0));
      const isOpen = lib.c.sqlite3_get_autocommit(db.pointer) === 0;
      history.push(sql);
      effects.add(transactionEffect(sql));
      if (isOpenAfter(history) !== isOpen) expect.fail(`SQLite disagrees after ${JSON.stringify(history)}`);
      if (wasOpen && !isOpen) expect(mayEndTransaction(sql), sql).toBe(true);
      if (!isOpen) history = [];
    }
    db.close();
    expect(effects.size).toBe(7);
  });

  it.each(['ROLLBACK TRANSACTION t TO sp', 'ROLLBACK TRANSACTION "t" TO sp', 'ROLLBACK sp', 'BEGIN WORK'])(
    '%s does not end a lost transaction',
    (sql) => {
      const lost = new LostTransaction('TRANSACTION_LOST', 'the engine has ended');
      lost.report();
      expect([lost.judge(sql), lost.judge('INSERT INTO t VALUES (1)')]).toEqual(['refuse', 'refuse']);
    },
  );
});
