import { describe, expect, it } from 'vitest';
import { checkErrors, codeOf } from '../../blackbox/errors.ts';
import type { Event, Found, Outcome, State } from '../../blackbox/history.ts';
import { checkModel } from '../../blackbox/model.ts';

/** A transaction of three rows that takes one millisecond. */
const transaction = (id: number, atMs: number, outcome: Outcome, volume = 'main'): Event[] => [
  { kind: 'begin', id, volume, rows: 3, client: 'client', how: 'batch', atMs },
  { kind: 'end', id, outcome, atMs: atMs + 1 },
];
const state = (atMs: number, volume = 'main'): State => ({ volume, fromMs: atMs, toMs: atMs + 1 });
const read = (atMs: number, found: (number | Found)[], volume = 'main'): Event => ({
  kind: 'read',
  client: 'reader',
  slice: null,
  found: found.map((each) => (typeof each === 'number' ? [each, 3, 3] : each)),
  ...state(atMs, volume),
});
const reset = (atMs: number, source: State | null, volume = 'main'): Event => ({
  kind: 'reset',
  how: 'reset',
  source,
  ...state(atMs, volume),
});

describe('the model of the black-box test', () => {
  const backtracked = [
    ...transaction(1, 10, 'committed'),
    ...transaction(2, 30, 'committed'),
    reset(40, state(20)),
    ...transaction(3, 50, 'committed'),
  ];

  it.each<[string, Event[]]>([
    ['a commit that overlaps the read', [...transaction(1, 10, 'committed'), read(10, []), read(10, [1])]],
    ['an unknown outcome that commits late', [...transaction(1, 10, 'unknown'), read(20, []), read(30, [1])]],
    ['a backtrack', [...backtracked, read(60, [1, 3])]],
    ['a backtrack that is undone', [...backtracked, reset(60, state(35)), read(70, [1, 2])]],
    ['a clone', [...backtracked, reset(60, state(35), 'copy'), read(70, [1, 2], 'copy')]],
  ])('accepts %s', (_, history) => {
    expect(checkModel(history)).toEqual([]);
  });

  it.each<[string, Event[]]>([
    ['is partial', [...transaction(1, 10, 'unknown'), read(20, [[1, 2, 2]])]],
    ['has duplicate rows', [...transaction(1, 10, 'committed'), read(20, [[1, 6, 3]])]],
    ['was aborted', [...transaction(1, 10, 'aborted'), read(20, [1])]],
    ['was never sent', [read(20, [1])]],
    ['is lost', [...transaction(1, 10, 'committed'), read(20, [])]],
    ['is lost', [...transaction(1, 10, 'unknown'), read(20, [1]), read(30, [])]],
    ['is lost', [...backtracked, read(60, [3])]],
    ['does not belong', [...backtracked, read(60, [1, 2, 3])]],
    ['does not belong', [...transaction(1, 10, 'committed'), reset(20, null), read(30, [1])]],
    ['does not belong', [...transaction(1, 10, 'committed', 'shop'), read(20, [1])]],
  ])('reports a transaction that %s', (problem, history) => {
    expect(checkModel(history)).toEqual([expect.stringContaining(problem)]);
  });
});

describe('the errors of the black-box test', () => {
  const page = '| `NO_QUORUM` | 503 |\n| `INTERNAL` | 500 |';
  const error = (code: string | null): Event => ({
    kind: 'error',
    client: 'c',
    code,
    message: '',
    fromMs: 5,
    toMs: 6,
  });

  it('accepts documented codes, and broken connections during an outage', () => {
    const outage: Event = { kind: 'outage', what: 'SIGKILL', fromMs: 6, toMs: 9 };
    expect(checkErrors([error('NO_QUORUM'), error('SQLITE_BUSY'), error(null), outage], page)).toEqual([]);
  });

  it.each([null, 'INTERNAL', 'SQLITE_CORRUPT', 'MADE_UP'])('reports the code %s', (code) => {
    expect(checkErrors([error(code)], page)).toHaveLength(1);
  });

  it("distinguishes the server's error codes from a client library's", () => {
    const coded = (code: string, cause?: Error) => Object.assign(new Error('', { cause }), { code });
    expect(codeOf(coded('HRANA_CLOSED_ERROR', coded('STREAM_EXPIRED')))).toBe('STREAM_EXPIRED');
    expect(codeOf(coded('SERVER_ERROR', coded('ECONNRESET')))).toBeNull();
    expect(codeOf(new Error('Hrana(Api("body={\\"code\\":\\"NO_QUORUM\\"}"))'))).toBe('NO_QUORUM');
  });
});
