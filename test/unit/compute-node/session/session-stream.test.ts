import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import type { BatchEvent, Step } from '../../../../compute-node/engine/api.ts';
import { STRONG } from '../../../../compute-node/session/consistency.ts';
import { DEFAULT_SESSION_LIMITS } from '../../../../compute-node/session/limits.ts';
import type { SessionStream } from '../../../../compute-node/session/session-stream.ts';
import { Sessions } from '../../../../compute-node/session/sessions.ts';
import { TidemarkError } from '../../../../src/base/errors.ts';
import { ManualTimers } from '../../../support/manual-timers.ts';
import { MemoryEngine } from '../../../support/engine/memory-engine.ts';

const IDLE_MS = DEFAULT_SESSION_LIMITS.writeTransactionIdleMs;

let engine: MemoryEngine;
let timers: ManualTimers;
let sessions: Sessions;

beforeEach(async () => {
  engine = new MemoryEngine();
  timers = new ManualTimers();
  sessions = new Sessions({ ...DEFAULT_SESSION_LIMITS, maxStreams: 3 }, timers);
  const setup = open();
  await run(setup, 'create table t (a)');
  await setup.close();
});

afterEach(async () => {
  await sessions.closeAll();
  await engine.close();
});

function open(): SessionStream {
  return sessions.open(() => engine.connect({ readonly: false }));
}

function steps(...sqls: string[]): Step[] {
  return sqls.map((sql) => ({
    statement: { sql, args: [], namedArgs: [], wantRows: true },
    condition: null,
  }));
}

/** Returns the first column of all rows, or throws the first step's error. */
async function run(stream: SessionStream, ...sqls: string[]): Promise<unknown[]> {
  const values: unknown[] = [];
  let failure: Error | null = null;
  await stream.run({
    steps: steps(...sqls),
    consistency: STRONG,
    onEvent: (event: BatchEvent) => {
      if (event.kind === 'rows') values.push(...event.rows.map((row) => row[0]));
      if (event.kind === 'step-error') failure ??= new Error(`${event.error.code} ${event.error.message}`);
    },
  });
  if (failure !== null) throw failure;
  return values;
}

const code = (expected: string) => expect.objectContaining({ code: expected });

describe('the order of requests', () => {
  it('runs requests one after another as they were called, without being awaited', async () => {
    const stream = open();
    const results = await Promise.all([
      run(stream, 'begin immediate'),
      run(stream, 'insert into t values (1)'),
      stream.isAutocommit(),
      run(stream, 'select count(*) from t'),
      run(stream, 'commit'),
      stream.isAutocommit(),
    ]);
    expect(results).toEqual([[], [], false, [1n], [], true]);
  });

  it('connects lazily, once', async () => {
    const before = engine.connects;
    const stream = open();
    expect(await stream.isAutocommit()).toBe(true);
    expect(engine.connects).toBe(before);
    await Promise.all([run(stream, 'select 1'), run(stream, 'select 2')]);
    expect(engine.connects).toBe(before + 1);
  });

  it('closes in order, after earlier requests', async () => {
    const stream = open();
    const [rows] = await Promise.all([run(stream, 'select 7'), stream.closeInOrder()]);
    expect(rows).toEqual([7n]);
    await expect(run(stream, 'select 1')).rejects.toEqual(code('STREAM_CLOSED'));
  });
});

describe('close', () => {
  it('rolls back, gives the connection back and refuses what was waiting', async () => {
    const stream = open();
    await run(stream, 'begin immediate', 'insert into t values (1)');
    const connections = engine.openConnections;
    const waiting = [run(stream, 'insert into t values (2)'), run(stream, 'commit')];
    const settled = Promise.allSettled(waiting);
    await stream.close();
    expect((await settled)[1]).toMatchObject({ status: 'rejected', reason: code('STREAM_CLOSED') });
    expect(engine.openConnections).toBe(connections - 1);
    expect(await run(open(), 'select count(*) from t')).toEqual([0n]);
  });

  it('leaves the queue for the writer lock', async () => {
    const primary = open();
    await run(primary, 'begin immediate');
    const waiter = open();
    const waiting = run(waiter, 'insert into t values (1)').catch((error: unknown) => error);
    await timers.pass(0);
    expect(engine.waitingWriters).toBe(1);
    await waiter.close();
    expect(engine.waitingWriters).toBe(0);
    await waiting;
    await run(primary, 'rollback');
    expect(await run(primary, 'select count(*) from t')).toEqual([0n]);
  });

  it('is idempotent, and frees the stream in the count once', async () => {
    const stream = open();
    const count = sessions.count;
    await Promise.all([stream.close(), stream.close(), stream.closeInOrder().catch(() => {})]);
    expect(sessions.count).toBe(count - 1);
  });

  it('closes a connection that arrives too late', async () => {
    let arrive = () => {};
    const arrived = new Promise<void>((resolve) => {
      arrive = resolve;
    });
    const connections = engine.openConnections;
    const stream = sessions.open(async () => {
      await arrived;
      return engine.connect({ readonly: false });
    });
    const requested = run(stream, 'select 1');
    const refused = expect(requested).rejects.toEqual(code('STREAM_CLOSED'));
    await stream.close();
    arrive();
    await refused;
    expect(engine.openConnections).toBe(connections);
  });
});

describe('bounds', () => {
  it('refuses streams past the limit and accepts them again after one was closed', async () => {
    const streams = [open(), open(), open()];
    expect(open).toThrow(code('OVERLOADED'));
    await streams[0]!.close();
    expect(open).not.toThrow();
  });
});

describe('an idle write transaction', () => {
  const begun = async (): Promise<SessionStream> => {
    const stream = open();
    await run(stream, 'begin immediate', 'insert into t values (1)');
    return stream;
  };

  /** Keeps another client waiting to write until the transaction has expired. */
  const expire = async (): Promise<void> => {
    const other = open();
    const next = run(other, 'begin immediate', 'rollback');
    await timers.pass(0);
    await timers.pass(IDLE_MS);
    await next;
    await other.close();
  };

  it('is left alone while no other client wants to write, and not much longer', async () => {
    const [first, second] = [await begun(), open()];
    await timers.pass(20 * IDLE_MS);
    await run(first, 'insert into t values (2)', 'commit', 'begin immediate');
    await timers.pass(20 * IDLE_MS);
    const next = run(second, 'insert into t values (3)');
    await timers.pass(0);
    await timers.pass(IDLE_MS / 10);
    await next;
    expect(await run(second, 'select a from t')).toEqual([1n, 2n, 3n]);
  });

  it('is rolled back after the limit, and its writer lock goes to the next', async () => {
    await begun();
    const next = run(open(), 'insert into t values (2)');
    await timers.pass(IDLE_MS - 1);
    expect(engine.waitingWriters).toBe(1);
    await timers.pass(1);
    await next;
    expect(await run(open(), 'select a from t')).toEqual([2n]);
  });

  it('gets no second period after its client has taken no results for the first', async () => {
    const stream = await begun();
    const stalled = stream.exclusively(() => new Promise((onStalled) => stream.watchStall({ onStalled })));
    const next = run(open(), 'insert into t values (2)');
    await timers.pass(0);
    await timers.pass(IDLE_MS);
    await stalled;
    await timers.pass(IDLE_MS / 10);
    expect(engine.waitingWriters).toBe(0);
    await next;
  });

  it('is left alone while something happens in it', async () => {
    const stream = await begun();
    for (let i = 0; i < 3; i++) {
      await timers.pass(IDLE_MS - 1);
      await run(stream, 'select 1');
    }
    await run(stream, 'commit');
    expect(await run(stream, 'select count(*) from t')).toEqual([1n]);
    expect(timers.pending).toBe(0);
  });

  it('runs none of its statements outside it afterwards, even those in flight', async () => {
    const stream = await begun();
    await expire();
    const results = await Promise.allSettled([
      run(stream, 'insert into t values (2)'),
      run(stream, 'insert into t values (3)'),
      stream.runScript('insert into t values (4); insert into t values (5)', STRONG),
      run(stream, 'insert into t values (6)', 'commit'),
      run(stream, 'commit'),
    ]);
    for (const result of results) expect(result).toMatchObject({ reason: code('TRANSACTION_TIMEOUT') });
    expect(await run(stream, 'select count(*) from t')).toEqual([0n]);
  });

  it('is reported on the next request, naming the limit', async () => {
    const stream = await begun();
    await expire();
    await expect(run(stream, 'select 1')).rejects.toThrow(`${IDLE_MS} ms`);
  });

  it('lets ROLLBACK succeed, and the stream go on', async () => {
    const stream = await begun();
    await expire();
    expect(await run(stream, ' /* so */ rollback;')).toEqual([]);
    await run(stream, 'insert into t values (9)');
    expect(await run(stream, 'select a from t')).toEqual([9n]);
  });

  it('lets another one begin once the end of the first was reported', async () => {
    const stream = await begun();
    await expire();
    await expect(run(stream, 'begin')).rejects.toEqual(code('TRANSACTION_TIMEOUT'));
    await run(stream, 'begin', 'insert into t values (3)', 'commit');
    expect(await run(stream, 'select a from t')).toEqual([3n]);
  });

  it('lets reads run once the client has received the error, but no write', async () => {
    const stream = await begun();
    await expire();
    stream.acknowledge();
    await expect(run(stream, 'select 1')).rejects.toEqual(code('TRANSACTION_TIMEOUT'));
    for (const sql of [
      'insert into t values (3)',
      'savepoint nested',
      'with n as (select 1) delete from t',
    ]) {
      stream.acknowledge();
      await expect(run(stream, sql)).rejects.toEqual(code('TRANSACTION_TIMEOUT'));
      expect(await run(stream, 'select count(*) from t')).toEqual([0n]);
    }
    await expect(stream.runScript('select 1; delete from t', STRONG)).rejects.toEqual(
      code('TRANSACTION_TIMEOUT'),
    );
  });

  it('counts as open until the client ends it, and a ROLLBACK after the refused COMMIT succeeds', async () => {
    const stream = await begun();
    await expire();
    expect(await stream.isAutocommit()).toBe(false);
    await expect(run(stream, 'commit')).rejects.toEqual(code('TRANSACTION_TIMEOUT'));
    expect(await stream.isAutocommit()).toBe(true);
    await run(stream, 'rollback');
    await expect(run(stream, 'rollback')).rejects.toThrow('no transaction');
  });

  it('does not concern a transaction that only reads', async () => {
    const stream = open();
    await run(stream, 'begin', 'select * from t');
    await timers.pass(100 * IDLE_MS);
    await run(stream, 'commit');
  });
});

describe('an engine that ends', () => {
  it('is replaced by the next one for a stream outside a transaction', async () => {
    const next = new MemoryEngine();
    const stream = sessions.open(() => (engine.isDeposed ? next : engine).connect({ readonly: false }));
    await run(stream, 'select 1');
    engine.depose();
    await expect(run(stream, 'select 2')).rejects.toEqual(code('DEPOSED'));
    expect(await run(stream, 'select 3')).toEqual([3n]);
    await stream.close();
    await next.close();
  });

  it('takes its transaction with it: nothing of it runs on the next engine', async () => {
    const next = new MemoryEngine();
    const setup = await next.connect({ readonly: false });
    await setup.runScript('create table t (a)', { consistency: 'strong' });
    const stream = sessions.open(() => (engine.isDeposed ? next : engine).connect({ readonly: false }));
    await run(stream, 'begin immediate', 'insert into t values (1)');
    engine.depose();
    const results = await Promise.allSettled([
      run(stream, 'insert into t values (2)'),
      run(stream, 'insert into t values (3)'),
      run(stream, 'commit'),
    ]);
    expect(results.map((result) => (result as PromiseRejectedResult).reason.code)).toEqual([
      'TRANSACTION_LOST',
      'TRANSACTION_LOST',
      'TRANSACTION_LOST',
    ]);
    expect(await run(stream, 'select count(*) from t')).toEqual([0n]);
    await stream.close();
    await next.close();
  });
});

describe('a BEGIN that does not run', () => {
  it('fails the statements queued behind it', async () => {
    let connects = 0;
    const stream = sessions.open(async () => {
      connects += 1;
      if (connects === 1) throw new TidemarkError('NO_QUORUM', 'three storage nodes are down');
      return engine.connect({ readonly: false });
    });
    const sent = ['begin', 'insert into t values (1)', 'commit'].map((sql) => run(stream, sql));
    expect(await Promise.allSettled(sent)).toMatchObject(
      ['NO_QUORUM', 'TRANSACTION_LOST', 'TRANSACTION_LOST'].map((expected) => ({ reason: code(expected) })),
    );
    expect(await run(stream, 'select count(*) from t')).toEqual([0n]);
  });

  it('keeps a script of the transaction from running', async () => {
    const stream = open();
    const sent = [
      run(stream, 'begin nonsense'),
      stream.runScriptInTransaction('insert into t values (1)', STRONG),
    ];
    expect((await Promise.allSettled(sent))[1]).toMatchObject({ reason: code('TRANSACTION_LOST') });
    expect(await run(stream, 'select count(*) from t')).toEqual([0n]);
  });
});

describe('draining', () => {
  it.each(['commit', 'timeout'])('waits for an open transaction until its %s', async (end) => {
    const stream = open();
    await run(stream, 'begin');
    let isDrained = false;
    const draining = sessions.drain(2_000).then(() => {
      isDrained = true;
    });
    await timers.pass(100);
    expect(isDrained).toBe(false);
    if (end === 'commit') await run(stream, 'commit');
    await timers.pass(end === 'commit' ? 100 : 2_000);
    await draining;
  });
});

it.each([
  [[['begin immediate', 'insert into t values (1)']], [[true]]],
  [[['insert into t values (1)', 'begin immediate']], [[false]]],
  [[['begin immediate'], ['commit']], [[false]]],
  [[['insert into t values (1)']], []],
])('tells its connection whether a close behind %j abandons the running batch', async (requests, told) => {
  const stream = open();
  await stream.open();
  const onUnattended = vi.fn();
  stream.attendance.watch({ onUnattended });
  await Promise.all([...requests.map((sqls) => run(stream, ...sqls)), stream.closeInOrder()]);
  expect(onUnattended.mock.calls).toEqual(told);
});
