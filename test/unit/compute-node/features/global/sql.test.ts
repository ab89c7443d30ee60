/** The SQL that a primary region serves to the other region, and runs after its promotion. */
import { setImmediate as turn } from 'node:timers/promises';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { runQueries } from '../../../../../compute-node/engine/volume/queries.ts';
import type { GlobalContext } from '../../../../../compute-node/features/global/link/context.ts';
import { firstIdOf, firstRoster } from '../../../../../compute-node/features/global/link/roster.ts';
import { advanceKeys } from '../../../../../compute-node/features/global/sql/advance-keys.ts';
import { serveSql } from '../../../../../compute-node/features/global/sql/served-sql.ts';
import type { ToPrimary } from '../../../../../compute-node/peers/messages.ts';
import { silentLogger } from '../../../../../src/adapters/logger.ts';
import { MemoryEngine } from '../../../../support/engine/memory-engine.ts';

const PAIR = { copy: firstIdOf('us'), roster: firstRoster(['us', 'eu'], null) };
const PROMOTED = { ...PAIR, keyGap: 1_000, tails: [] };

let engine: MemoryEngine;

beforeEach(() => {
  engine = new MemoryEngine();
});

afterEach(() => engine.close());

describe('the link for forwarded SQL', () => {
  const CONNECT = { kind: 'connect', connection: 1, volume: 'other', role: 'admin' };

  /** Returns the volumes that the messages reached, and whether they ended the link. */
  async function send(
    messages: readonly object[],
    { kind = 'writable', pair = 'ours', roster = PAIR.roster } = {},
  ) {
    const result = { reached: [] as string[], isClosed: false };
    const mode = { kind, features: { global: { ...PAIR, pair, roster } } };
    const peek = async (name: string) => {
      result.reached.push(name);
      return { name, engine, log: { onEnded: () => {} }, mode };
    };
    const timer = () => ({ cancel: () => {} });
    const context = {
      volumes: { peek, stateOf: () => ({ volume: { mode } }) },
      timers: { every: timer, after: timer },
      logger: silentLogger,
    };
    const channel = {
      onMessages: (_: readonly ToPrimary[]): void => {},
      onClosed: () => {},
      send: () => {},
      waitingBytes: 0,
      close: () => {
        result.isClosed = true;
      },
    };
    serveSql(context as unknown as GlobalContext, 'main', 'ours', channel, () => {});
    channel.onMessages(messages as ToPrimary[]);
    await turn();
    return result;
  }

  it('reaches only its own volume, whatever name a message has', async () => {
    expect(await send([CONNECT])).toEqual({ reached: ['main'], isClosed: false });
    expect(engine.connects).toBe(1);
  });

  it.each([{ pair: 'recreated' }, { kind: 'frozen' }])(
    'refuses a volume that has become %o',
    async (mode) => {
      await send([CONNECT], mode);
      expect(engine.connects).toBe(0);
    },
  );

  it('ends at the next message once its region is detached', async () => {
    const roster = PAIR.roster.map((copy) => ({ ...copy, isDetached: copy.region === 'eu' }));
    expect(await send([CONNECT], { roster })).toEqual({ reached: [], isClosed: true });
  });

  it.each([
    { kind: 'follow', feed: 1, volume: 'main' },
    { ...CONNECT, role: 'owner' },
    {
      kind: 'run',
      connection: 1,
      run: 1,
      program: { kind: 'script', sql: 5 },
      consistency: 'strong',
      minLsn: null,
    },
  ])('ends at a message that is not a well-formed one about connections: $kind', async (message) => {
    expect(await send([CONNECT, message])).toEqual({ reached: [], isClosed: true });
  });
});

describe('the key gap of a promotion', () => {
  async function rowsOf(...statements: string[]) {
    const connection = await engine.connect({ readonly: false });
    const results = await runQueries(
      connection,
      statements.map((sql) => ({ sql, args: [] })),
    );
    return results.at(-1)?.flat();
  }

  const create = (name: string): string => `CREATE TABLE ${name} (id INTEGER PRIMARY KEY AutoIncrement)`;
  const insert = (name: string): string => `INSERT INTO ${name} VALUES (NULL) RETURNING id`;

  it('advances the counters of used and of empty tables', async () => {
    await rowsOf(create('used'), create('empty'), insert('used'));
    await advanceKeys(engine, PROMOTED);
    expect([await rowsOf(insert('used')), await rowsOf(insert('empty'))]).toEqual([[1_002n], [1_001n]]);
  });

  it('leaves room in a counter that is nearly exhausted', async () => {
    await rowsOf(create('t'), 'INSERT INTO t VALUES (9223372036854775800)');
    await advanceKeys(engine, PROMOTED);
    expect(await rowsOf(insert('t'))).toEqual([9223372036854775801n]);
  });

  it('adds no counter for a table that only has the word in a comment', async () => {
    await rowsOf(create('counted'), 'CREATE TABLE plain (id INTEGER PRIMARY KEY /* no AUTOINCREMENT */)');
    await advanceKeys(engine, PROMOTED);
    expect(await rowsOf('SELECT name FROM sqlite_sequence')).toEqual(['counted']);
  });

  it('changes nothing in a database without counters', async () => {
    await advanceKeys(engine, PROMOTED);
    expect(engine.lsn).toBe(0);
  });
});
