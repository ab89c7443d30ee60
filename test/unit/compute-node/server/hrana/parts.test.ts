import { afterEach, beforeAll, describe, expect, it } from 'vitest';
import { Auth } from '../../../../../compute-node/server/access/auth.ts';
import { Batons } from '../../../../../compute-node/server/http/baton.ts';
import { failureOf, ResultCollector } from '../../../../../compute-node/server/hrana/collect-result.ts';
import { JSON_ENCODING } from '../../../../../compute-node/server/hrana/json-encoding.ts';
import { LegacyCollector } from '../../../../../compute-node/server/hrana/legacy.ts';
import { HttpStreams } from '../../../../../compute-node/server/http/streams.ts';
import { loneMember } from '../../../../../compute-node/server/peers/member.ts';
import { BufferBudget } from '../../../../../compute-node/server/hrana/buffer-budget.ts';
import { parseRoute } from '../../../../../compute-node/server/http/routes.ts';
import { STRONG } from '../../../../../compute-node/session/consistency.ts';
import { DEFAULT_SESSION_LIMITS } from '../../../../../compute-node/session/limits.ts';
import { Sessions } from '../../../../../compute-node/session/sessions.ts';
import { TidemarkError } from '../../../../../src/base/errors.ts';
import { stepOf } from '../../../../support/engine/core-harness.ts';
import { ManualTimers } from '../../../../support/manual-timers.ts';
import { MemoryEngine } from '../../../../support/engine/memory-engine.ts';

const code = (expected: string) => expect.objectContaining({ code: expected });

describe('routes', () => {
  it.each([
    ['/', { kind: 'volume', volume: 'main', path: '' }],
    ['/?x=1', { kind: 'volume', volume: 'main', path: '' }],
    ['/v2/pipeline', { kind: 'volume', volume: 'main', path: 'v2/pipeline' }],
    ['/v3-protobuf', { kind: 'volume', volume: 'main', path: 'v3-protobuf' }],
    ['/main/v3/cursor', { kind: 'volume', volume: 'main', path: 'v3/cursor' }],
    ['/dev', { kind: 'volume', volume: 'dev', path: '' }],
    ['/dev/', { kind: 'volume', volume: 'dev', path: '' }],
    ['/dev/v2/pipeline?a=b/c', { kind: 'volume', volume: 'dev', path: 'v2/pipeline' }],
    ['/main@lsn:5', { kind: 'volume', volume: 'main@lsn:5', path: '' }],
    ['/main@-15m/v2/pipeline', { kind: 'volume', volume: 'main@-15m', path: 'v2/pipeline' }],
    [
      '/dev%402026-11-21T10%3A00%3A00Z/v3/cursor',
      { kind: 'volume', volume: 'dev@2026-11-21T10:00:00Z', path: 'v3/cursor' },
    ],
    ['/main~read', { kind: 'volume', volume: 'main', place: 'read', path: '' }],
    ['/dev~reports/v2/pipeline', { kind: 'volume', volume: 'dev', place: 'reports', path: 'v2/pipeline' }],
    ['/main~read@-15m/v3/cursor', { kind: 'volume', volume: 'main@-15m', place: 'read', path: 'v3/cursor' }],
    ['/health', { kind: 'page', page: 'health' }],
    ['/readyz', { kind: 'page', page: 'readyz' }],
    ['/-/status', { kind: 'admin' }],
  ])('%s', (url, route) => {
    const isImplied = !/^\/(main|dev)/.test(url);
    expect(parseRoute(url)).toEqual(route.kind === 'volume' ? { ...route, isImplied } : route);
  });

  it.each([
    ['/Main/v2', 'BAD_NAME'],
    ['/a_b', 'BAD_NAME'],
    ['/-a', 'BAD_NAME'],
    [`/${'a'.repeat(64)}`, 'BAD_NAME'],
    ['/..%2f', 'BAD_NAME'],
    ['/main~', 'BAD_NAME'],
    ['/~read', 'BAD_NAME'],
    ['/main~Reports', 'BAD_NAME'],
    ['/main~a~b', 'BAD_NAME'],
    ['/%zz', 'BAD_REQUEST'],
    ['/main@-15', 'BAD_REQUEST'],
    ['/main@2026-02-31/v2/pipeline', 'BAD_REQUEST'],
    ['/Main@lsn:5', 'BAD_NAME'],
  ])('%s is refused: %s', (url, expected) => {
    expect(() => parseRoute(url)).toThrow(code(expected));
  });
});

describe('Batons', () => {
  const member = { incarnation: 'compute-1~00000001', url: 'http://one:8080', secret: 'secret' };
  const batons = new Batons(member);
  const claim = { stream: 2n ** 64n - 1n, turn: 5n, isReplaceable: true, isInTransaction: true };

  it('round-trip', () => {
    expect(batons.read(batons.write(claim, 'me'), 'me')).toEqual({ ...claim, elsewhere: null });
  });

  it('name the compute node that has the stream, to every other one of the cluster', () => {
    const other = new Batons({ ...member, incarnation: 'compute-2~00000001', url: 'http://two:8080' });
    const { incarnation, url } = member;
    expect(other.read(batons.write(claim, ''), '')).toEqual({ ...claim, elsewhere: { incarnation, url } });
  });

  it('are useless to any other client', () => {
    expect(() => batons.read(batons.write(claim, 'me'), 'you')).toThrow(code('BATON_INVALID'));
  });

  it('cannot be made or changed without the key', () => {
    const baton = batons.write(claim, '');
    const stranger = new Batons({ ...member, secret: 'another' });
    expect(() => stranger.read(baton, '')).toThrow(code('BATON_INVALID'));
    const { length } = Buffer.from(baton, 'base64url');
    for (let at = 0; at < length; at++) {
      const bytes = Buffer.from(baton, 'base64url');
      bytes[at]! ^= 1;
      expect(() => batons.read(bytes.toString('base64url'), '')).toThrow(code('BATON_INVALID'));
    }
    for (const bad of ['', 'x', baton.slice(4), `${baton}AAAA`]) {
      expect(() => batons.read(bad, '')).toThrow(code('BATON_INVALID'));
    }
  });
});

describe('HttpStreams', () => {
  const engine = new MemoryEngine();
  const timers = new ManualTimers();
  const sessions = new Sessions(DEFAULT_SESSION_LIMITS, timers);
  const alone = loneMember();
  const member = () => Promise.resolve(alone);
  const streams = new HttpStreams(sessions, member);
  const open = () =>
    streams.open('main', '', null, () => sessions.open(() => engine.connect({ readonly: false })));
  /** Returns null if a new stream replaces the baton's. */
  const take = (volume: string, baton: string, among = streams, sql = 'delete from t') => {
    const claim = among.claim(baton, '');
    const found = among.take(volume, claim);
    if (typeof found !== 'string') return found;
    among.replace(claim, found, { kind: 'sequence', sql });
    return null;
  };
  beforeAll(() => streams.getReady());
  afterEach(() => sessions.closeAll());

  it('let a baton be used once, by its volume', () => {
    const first = open();
    const baton = streams.baton(first);
    expect(() => take('main', baton)).toThrow(code('BATON_REUSED'));
    streams.rest(first);
    expect(() => take('other', baton)).toThrow(code('BATON_INVALID'));
    expect(take('main', baton)?.stream).toBe(first.stream);
    streams.rest(first);
    expect(() => take('main', baton)).toThrow(code('BATON_REUSED'));
    expect(take('main', streams.baton(first))?.stream).toBe(first.stream);
  });

  it('are replaced if their client has missed a response, in a transaction only if it accepts the loss', async () => {
    const [plain, inTransaction] = [open(), open()];
    await inTransaction.stream.runScript('begin', STRONG);
    const [plainBaton, transactionBaton] = [plain, inTransaction].map((stream) => {
      const baton = streams.baton(stream);
      streams.rest(stream);
      streams.rest(take('main', baton)!);
      expect(() => take('main', baton)).toThrow(code('BATON_REUSED'));
      return baton;
    });
    expect(take('main', plainBaton!)).toBe(null);
    expect(() => take('main', transactionBaton!)).toThrow(code('BATON_REUSED'));
    expect(inTransaction.stream.isOpen).toBe(true);
    expect(take('main', transactionBaton!, streams, 'rollback')).toBe(null);
    expect([plain.stream.isOpen, inTransaction.stream.isOpen]).toEqual([false, false]);
  });

  it('may be replaced after they expire only if they had nothing to lose', async () => {
    const [plain, reading, inTransaction, beginning] = [open(), open(), open(), open()];
    const past = streams.open('main@-5m', '', null, () =>
      sessions.open(() => engine.connect({ readonly: true })),
    );
    await inTransaction.stream.runScript('begin', STRONG);
    const replaceable = [streams.baton(plain), streams.baton(reading, [stepOf('select changes()')])];
    const refused = [
      streams.baton(inTransaction),
      streams.baton(beginning, [stepOf('begin')]),
      streams.baton(past),
    ];
    for (const stream of [plain, reading, inTransaction, beginning, past]) streams.rest(stream);
    await timers.pass(DEFAULT_SESSION_LIMITS.streamIdleMs);
    for (const baton of replaceable) expect(take('main', baton)).toBe(null);
    for (const baton of refused) expect(() => take('main', baton)).toThrow(code('STREAM_EXPIRED'));
  });

  it('refuse the repeat of a request that has closed them', async () => {
    const stream = open();
    const baton = streams.baton(stream);
    await streams.end(stream);
    expect(() => take('main', baton)).toThrow(code('BATON_INVALID'));
    expect(take('main', baton)).toBe(null);
  });

  it('are replaced if their client has missed the end of its transaction, once it accepts the loss', async () => {
    for (const sql of ['select 1', 'begin immediate']) {
      const stream = open();
      await stream.stream.runScript('begin', STRONG);
      const baton = streams.baton(stream);
      await streams.end(stream);
      expect(() => take('main', baton, streams, sql)).toThrow(code('BATON_INVALID'));
      expect(() => take('main', baton, streams, 'delete from t')).toThrow(code('BATON_INVALID'));
      expect(take('main', baton, streams, sql)).toBe(null);
    }
  });

  it('expire when idle, and report that', async () => {
    const stream = open();
    stream.sqls.store(1, 'select 1');
    const baton = streams.baton(stream);
    streams.rest(stream);
    await timers.pass(DEFAULT_SESSION_LIMITS.streamIdleMs);
    expect(() => take('main', baton)).toThrow(code('STREAM_EXPIRED'));
    expect(stream.stream.isOpen).toBe(false);
    await timers.pass(DEFAULT_SESSION_LIMITS.streamIdleMs * 2);
    expect(() => take('main', baton)).toThrow(code('BATON_INVALID'));
  });

  it('make room for new ones by evicting the longest idle, but never one with an open transaction', async () => {
    const few = new Sessions({ ...DEFAULT_SESSION_LIMITS, maxStreams: 3 }, timers);
    const own = new HttpStreams(few, member);
    await own.getReady();
    const next = () => own.open('main', '', null, () => few.open(() => engine.connect({ readonly: false })));
    const [inTransaction, younger, older] = [next(), next(), next()];
    await inTransaction.stream.runScript('begin', STRONG);
    expect(next).toThrow(code('OVERLOADED'));
    const batons = [inTransaction, older, younger].map((stream) => {
      own.rest(stream);
      return own.baton(stream);
    });
    next();
    expect(younger.stream.isOpen).toBe(true);
    next();
    expect(next).toThrow(code('OVERLOADED'));
    expect(take('main', batons[0]!, own)?.stream).toBe(inTransaction.stream);
    expect(take('main', batons[1]!, own)).toBe(null);
    await few.closeAll();
  });

  it('do not expire while a cursor is read, only after it', async () => {
    const stream = open();
    let finish = () => {};
    const reading = stream.stream.exclusively(
      () =>
        new Promise<void>((resolve) => {
          finish = resolve;
        }),
    );
    streams.rest(stream);
    await timers.pass(DEFAULT_SESSION_LIMITS.streamIdleMs);
    expect(stream.stream.isOpen).toBe(true);
    finish();
    await reading;
    await timers.pass(DEFAULT_SESSION_LIMITS.streamIdleMs);
    expect(stream.stream.isOpen).toBe(false);
  });

  it('do not expire while in use', async () => {
    const stream = open();
    const baton = streams.baton(stream);
    streams.rest(stream);
    take('main', baton);
    await timers.pass(DEFAULT_SESSION_LIMITS.streamIdleMs * 5);
    expect(stream.stream.isOpen).toBe(true);
    await streams.end(stream);
    expect(stream.stream.isOpen).toBe(false);
  });
});

describe('Auth', () => {
  it('accepts only the token', async () => {
    const auth = new Auth('secret');
    await auth.checkHeader('Bearer secret');
    await auth.checkHeader('bearer  secret');
    await auth.checkToken('secret');
    for (const header of [
      undefined,
      '',
      'secret',
      'Basic secret',
      'Bearer',
      'Bearer secre',
      'Bearer secret x',
    ]) {
      expect(() => auth.checkHeader(header)).toThrow(code('UNAUTHORIZED'));
    }
    expect(() => auth.checkToken(null)).toThrow(code('UNAUTHORIZED'));
  });

  it('refuses a token that no client could send', () => {
    for (const token of ['two words', 'secret\n', 'schlüssel']) {
      expect(() => new Auth(token), token).toThrow(code('BAD_REQUEST'));
    }
  });

  it('accepts every client when no token is set', async () => {
    await new Auth(null).checkHeader(undefined);
    await new Auth(null).checkToken('whatever');
  });
});

describe('ResultCollector', () => {
  const rows = (bytes: number) => ({ kind: 'rows', rows: [['x'.repeat(bytes)]] }) as const;

  it('stops a batch whose result is too large, once, and frees its memory', () => {
    let stops = 0;
    const budget = new BufferBudget(1 << 30);
    const account = budget.account();
    const collector = new ResultCollector(JSON_ENCODING, { account, maxBytes: 1000, stop: () => stops++ });
    collector.onEvent({ kind: 'step-begin', step: 0, columns: [] });
    for (let i = 0; i < 5; i++) collector.onEvent(rows(600));
    expect(stops).toBe(1);
    expect(() => collector.stmtResult(true)).toThrow(code('RESPONSE_TOO_LARGE'));
    expect(() => collector.batchResult(1, true)).toThrow(code('RESPONSE_TOO_LARGE'));
  });

  it('does not hide that what was stopped may have committed', () => {
    const account = new BufferBudget(1 << 30).account();
    const collector = new ResultCollector(JSON_ENCODING, { account, maxBytes: 1000, stop: () => {} });
    collector.onEvent({ kind: 'step-begin', step: 0, columns: [] });
    collector.onEvent(rows(1600));
    const unknown = new TidemarkError('OUTCOME_UNKNOWN', 'may or may not have been committed');
    expect(failureOf(collector.refusal, unknown)).toMatchObject({
      code: 'OUTCOME_UNKNOWN',
      message: expect.stringContaining('larger than 1000 bytes'),
    });
    expect(failureOf(collector.refusal, new TidemarkError('INTERRUPTED', ''))).toBe(collector.refusal);
    expect(failureOf(null, unknown)).toBe(unknown);
    const counts = { affectedRows: 1, lastInsertRowid: 1n, rowsRead: 1, rowsWritten: 1, durationMs: 0 };
    collector.onEvent({ kind: 'step-end', step: 0, ...counts });
    expect(() => collector.stmtResult(true)).toThrow(code('OUTCOME_UNKNOWN'));
  });

  it('does not hide a commit behind a result that is too large for `POST /`', () => {
    const account = new BufferBudget(1 << 30).account();
    const collector = new LegacyCollector({ account, maxBytes: 1000, stop: () => {} });
    collector.onEvent({ kind: 'step-begin', step: 0, columns: [] });
    collector.onEvent(rows(1600));
    expect(() => collector.body(1)).toThrow(code('RESPONSE_TOO_LARGE'));
    const counts = { affectedRows: 1, lastInsertRowid: 1n, rowsRead: 1, rowsWritten: 1, durationMs: 0 };
    collector.onEvent({ kind: 'step-end', step: 0, ...counts });
    expect(() => collector.body(1)).toThrow(code('OUTCOME_UNKNOWN'));
  });

  it('shares one budget with every other response', () => {
    const budget = new BufferBudget(1_000_000);
    const collect = () => {
      const account = budget.account();
      const collector = new ResultCollector(JSON_ENCODING, { account, maxBytes: 1 << 30, stop: () => {} });
      collector.onEvent({ kind: 'step-begin', step: 0, columns: [] });
      collector.onEvent(rows(600_000));
      return { account, refusal: collector.refusal };
    };
    const first = collect();
    expect(first.refusal).toBeNull();
    expect(collect().refusal).toEqual(code('RESPONSE_TOO_LARGE'));
    first.account.release();
    expect(budget.usedBytes).toBe(0);
    expect(collect().refusal).toBeNull();
  });

  it('is charged for every result of its response', () => {
    const budget = new BufferBudget(1_000_000);
    const account = budget.account();
    const collect = () => {
      const collector = new ResultCollector(JSON_ENCODING, { account, maxBytes: 1 << 30, stop: () => {} });
      collector.onEvent({ kind: 'step-begin', step: 0, columns: [] });
      collector.onEvent(rows(300_000));
      account.keep(300_000);
      return collector.refusal;
    };
    expect([collect(), collect(), collect()]).toEqual([null, null, null]);
    expect(budget.usedBytes).toBeGreaterThanOrEqual(900_000);
    expect(collect()).toEqual(code('RESPONSE_TOO_LARGE'));
  });
});
