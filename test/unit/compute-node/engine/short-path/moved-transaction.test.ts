/** What the writer thread makes of a transaction that has begun on the main thread. */
import { crc32 } from 'node:zlib';
import { expect, it } from 'vitest';
import type { SqlValue } from '../../../../../compute-node/engine/api.ts';
import type { MovedTransaction } from '../../../../../compute-node/engine/worker-messages.ts';
import { CoreHarness, stepOf } from '../../../../support/engine/core-harness.ts';

const LOST = { code: 'TRANSACTION_LOST', message: 'lost', extendedCode: null, offset: null };
const TIME_MS = 1_000_000_000_000;

/** Starts to move a transaction that has stored the time, and whose client has seen `seen`. */
async function moving(seen: SqlValue, openedBy: MovedTransaction['openedBy'] = 'sql', stored = SEEN) {
  const h = await CoreHarness.create();
  const [client, other] = [h.connect(), h.connect()];
  h.ok(other, 'CREATE TABLE t (id INTEGER PRIMARY KEY, v)');
  const { statement: request } = stepOf('INSERT INTO t VALUES (1, unixepoch()) RETURNING v');
  const outcome = {
    kind: 'ok',
    columns: [{ name: 'v', declaredType: null }],
    affectedRows: 1,
    lastInsertRowid: 1n,
  } as const;
  const changes = new Map([['t', { inserted: [crc32('1,'), crc32(`${stored},`)], modified: 0 }]]);
  const statements = [{ request, rows: [[seen]], outcome, changes, timeMs: TIME_MS }];
  h.core.accept({
    kind: 'resume',
    connection: client,
    state: { connection: client, memory: null, hasState: false, lost: LOST },
  });
  const transaction = {
    opening: 'BEGIN IMMEDIATE',
    openedBy,
    enforcesForeignKeys: true,
    statements,
    holdsWriterLock: true,
    ageMs: 0,
  } as const;
  h.start(client, { kind: 'transaction', transaction });
  return { h, client, stored: () => h.rows(other, 'SELECT v FROM t') };
}

const SEEN = BigInt(TIME_MS / 1_000);

it('reads the same time again, and commits', async () => {
  const { h, client, stored } = await moving(SEEN);
  h.ok(client, 'COMMIT');
  expect(stored()).toEqual([[SEEN]]);
});

it('commits nothing if a result differs', async () => {
  const { h, client, stored } = await moving(SEEN + 1n);
  for (const sql of ['INSERT INTO t VALUES (2, 2)', 'COMMIT']) expect(h.errorOf(client, sql)).toEqual(LOST);
  expect(stored()).toEqual([]);
});

it('commits nothing if it has changed other rows than in its first run', async () => {
  const { h, client, stored } = await moving(SEEN, 'sql', SEEN + 1n);
  expect([h.errorOf(client, 'COMMIT'), stored()]).toEqual([LOST, []]);
});

it('obeys a block that has come before the replay', async () => {
  const { h, client, stored } = await moving(SEEN);
  h.core.accept({
    kind: 'block',
    block: { error: { ...LOST, code: 'VOLUME_BLOCKED' }, includesReads: false },
  });
  h.turn();
  expect([h.errorOf(client, 'COMMIT')?.code, stored()]).toEqual(['VOLUME_BLOCKED', []]);
});

it("refuses the rest of a library's transaction after a rollback that its SQL asked for", async () => {
  const { h, client, stored } = await moving(SEEN, 'library');
  expect(h.errorOf(client, 'INSERT OR ROLLBACK INTO t VALUES (1, 1)')?.code).toBe('SQLITE_CONSTRAINT');
  expect([h.errorOf(client, 'INSERT INTO t VALUES (2, 2)')?.code, stored()]).toEqual([
    'TRANSACTION_LOST',
    [],
  ]);
});
