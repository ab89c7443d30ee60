/** Two servers share one engine and one register, as two compute nodes share a volume. */
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { EngineConnection } from '../../../../../compute-node/engine/api.ts';
import type { ReplicaSource } from '../../../../../compute-node/features/embedded-replicas/api.ts';
import {
  decodeListings,
  encodeListings,
} from '../../../../../compute-node/features/embedded-replicas/client-register.ts';
import { SYNC_WITHIN_MS } from '../../../../../compute-node/features/embedded-replicas/server/begin-receipts.ts';
import { DEFAULT_SESSION_LIMITS } from '../../../../../compute-node/session/limits.ts';
import { TidemarkError } from '../../../../../src/base/errors.ts';
import { startTestServer, type TestServer } from '../../../../support/clients/hrana-server.ts';
import { postJson } from '../../../../support/clients/raw-clients.ts';
import { ManualTimers } from '../../../../support/manual-timers.ts';
import { MemoryEngine } from '../../../../support/engine/memory-engine.ts';
import {
  MemoryRegisters,
  memoryReplicaSource,
} from '../../../../support/features/embedded-replicas/memory-replica-source.ts';
import {
  callGrpc,
  EXECUTE,
  executeBody,
  fieldsOf,
  HELLO,
  positionBody,
  messagesOf,
} from '../../../../support/clients/replica-requests.ts';
import { eventually } from '../../../../support/until.ts';

let engine: MemoryEngine;
let registers: MemoryRegisters;
let timers: ManualTimers;
let source: ReplicaSource;
let a: TestServer;
let b: TestServer;
/** While this is set, batches fail before they run. */
let isUnavailable: boolean;
/** Reports that the other node is silent, for each request that is being proxied. */
let silences: (() => void)[];

/** A connection that has session state once it has run a PRAGMA, as a real one does. */
async function connect(): Promise<EngineConnection> {
  const connection = await engine.connect({ readonly: false });
  const run = connection.run.bind(connection);
  connection.run = (steps, options) => {
    if (isUnavailable) return Promise.reject(new TidemarkError('NO_QUORUM', 'too few storage nodes respond'));
    if (steps.some(({ statement }) => statement.sql.startsWith('PRAGMA')))
      Object.defineProperty(connection, 'hasState', { value: true });
    return run(steps, options);
  };
  return connection;
}

beforeEach(async () => {
  [engine, registers, timers] = [new MemoryEngine(), new MemoryRegisters(), new ManualTimers()];
  isUnavailable = false;
  silences = [];
  source = memoryReplicaSource(registers);
  const start = (incarnation: string, own: ReplicaSource): Promise<TestServer> =>
    startTestServer({
      timers,
      volumes: [],
      resolveVolume: async (name) => ({ name, connect }),
      member: { incarnation, secret: 'of the cluster' },
      replicaSource: () => own,
      // `fetch` sends the headers of an HTTP proxy.
      unsafeReplicaTransactions: true,
      watchMember: (_to, onLost) => {
        silences.push(onLost);
        return () => {};
      },
    });
  a = await start('a', source);
  const primaryElsewhere = async () => ({ incarnation: 'a', url: a.url });
  b = await start('b', memoryReplicaSource(registers, { primaryElsewhere, isPrimary: () => false }));
  await postJson(a.url, { statements: ['CREATE TABLE t(n UNIQUE)'] });
});

afterEach(async () => {
  await Promise.all([a.close(), b.close()]);
  await engine.close();
  expect([...a.logged, ...b.logged]).toEqual([]);
});

const sync = (server: TestServer, volume = 'main') =>
  callGrpc(`${server.url}/${volume}/${HELLO}`, positionBody(0));

/** Executes a script. The client syncs after every script, but that matters only after BEGIN. */
async function send(server: TestServer, script: string, init: RequestInit = {}): Promise<string> {
  const outcome = await execute(server, script, init);
  if (script.startsWith('BEGIN')) await sync(server);
  return outcome;
}

/** Returns the error code or `ok`, then `open` if the client is told that it is in a transaction. */
async function execute(server: TestServer, script: string, init: RequestInit = {}): Promise<string> {
  const { error, messages } = await callGrpc(
    `${server.url}/${EXECUTE}`,
    executeBody('client', script.split('; ')),
    init,
  );
  if (error !== null) return `refused ${error.split(':')[0]}`;
  const errors = messagesOf(messages[0]!, 1).flatMap((result) => messagesOf(result, 1));
  const [text = 'ok'] = errors.flatMap((one) => fieldsOf(one, 2, (reader) => reader.string()));
  const [state = 0] = fieldsOf(messages[0]!, 2, (reader) => reader.uint32());
  return `${text.split(':')[0]}${state === 2 ? ' open' : ''}`;
}

const put = (n: number | string): string => `INSERT INTO t VALUES (${n})`;
const expire = (): Promise<void> => timers.pass(DEFAULT_SESSION_LIMITS.streamIdleMs);

async function committed(): Promise<unknown[]> {
  const { body } = await postJson(b.url, { statements: ['SELECT n FROM t ORDER BY n'] });
  return body[0].results.rows.flat();
}

/** A write that met one of the other node's stale sockets would have an unknown outcome, so a read goes first. */
async function endPrimary(): Promise<void> {
  await a.close();
  await sync(b);
}

/** Holds back the register read with this number, counting from now. */
function delayRead(number: number): { reached: Promise<void>; release: () => void } {
  let release = (): void => {};
  const released = new Promise<void>((resolve) => (release = resolve));
  let reads = 0;
  const reached = new Promise<void>((resolve) => {
    registers.beforeRead = () => {
      if (++reads !== number) return;
      resolve();
      return released;
    };
  });
  return { reached, release };
}

/** Makes the listed node unreachable for other nodes, although it is alive. */
function isolateOwner(): void {
  for (const [key, value] of registers.values) {
    const owner = { incarnation: 'a', url: 'unreachable' };
    registers.values.set(
      key,
      encodeListings(decodeListings(value).map((listing) => ({ ...listing, owner }))),
    );
  }
}

describe('the transaction of an embedded replica', () => {
  it('continues through any node, and leaves no listing behind', async () => {
    expect(await send(b, 'BEGIN')).toBe('ok open');
    expect([await send(a, put(1)), await send(b, put(1)), await send(b, put(2))]).toEqual([
      'ok open',
      'SQLITE_CONSTRAINT open',
      'ok open',
    ]);
    expect(await send(a, 'COMMIT')).toBe('ok');
    await endPrimary();
    expect(await send(b, put(3))).toBe('ok');
    expect(await committed()).toEqual([1, 2, 3]);
  });

  it.each([
    ['its node has ended', endPrimary],
    ['its connection has expired', expire],
    ['SQLite has rolled it back', () => send(a, 'INSERT OR ROLLBACK INTO t VALUES (1)')],
  ])('runs nothing more once %s, until the client ends it', async (_cause, lose) => {
    await send(a, `BEGIN; ${put(1)}`);
    await lose();
    for (const script of [put(2), put(3), 'SAVEPOINT s', `${put(4)}; COMMIT`])
      expect(await send(b, script)).toBe('TRANSACTION_LOST open');
    expect(await send(b, 'COMMIT')).toBe('TRANSACTION_LOST');
    expect(await send(b, put(5))).toBe('ok');
    expect(await committed()).toEqual([5]);
  });

  it.each([
    ['ROLLBACK', []],
    [`BEGIN; ${put(2)}; COMMIT`, [2]],
  ])('is over after a loss when the client sends %s', async (script, rows) => {
    await send(a, `BEGIN; ${put(1)}`);
    await expire();
    expect(await send(b, script)).toBe('ok');
    expect(await committed()).toEqual(rows);
  });

  it('cannot commit on a live node after another node has reported its loss', async () => {
    await send(a, `BEGIN; ${put(1)}`);
    isolateOwner();
    registers.isReadOnly = true;
    expect(await send(b, put(2))).toBe('refused NO_QUORUM');
    registers.isReadOnly = false;
    expect(await send(b, put(2))).toBe('TRANSACTION_LOST open');
    expect(await send(a, 'COMMIT')).toBe('TRANSACTION_LOST');
    expect(await committed()).toEqual([]);
  });

  it('does not continue on a node that missed its end', async () => {
    await send(a, `BEGIN; ${put(1)}`);
    isolateOwner();
    expect(await send(b, 'ROLLBACK')).toBe('ok');
    expect(await send(a, put(2))).toBe('ok');
    expect(await committed()).toEqual([2]);
  });

  it.each([
    ['its client has given up', 1],
    ['the node that proxied it has given up', 2],
  ])('drops a statement that is delayed until after the ROLLBACK, if %s', async (_who, hops) => {
    await send(a, `BEGIN; ${put(1)}`);
    const { reached, release } = delayRead(hops);
    const aborter = new AbortController();
    const delayed = send(hops === 1 ? a : b, put(2), { signal: aborter.signal }).catch(() => 'aborted');
    await reached;
    if (hops === 1) aborter.abort();
    else silences.at(-1)?.();
    expect(await delayed).toBe(hops === 1 ? 'aborted' : 'refused OUTCOME_UNKNOWN');
    isolateOwner();
    expect(await send(b, 'ROLLBACK')).toBe('ok');
    release();
    expect(await send(a, put(3))).toBe('ok');
    expect(await committed()).toEqual([3]);
  });

  it('drops a proxied statement whose listing is gone, even if the disconnect has not arrived', async () => {
    await send(a, `BEGIN; ${put(1)}`);
    const { reached, release } = delayRead(2);
    const delayed = send(b, put(2));
    await reached;
    isolateOwner();
    expect(await send(b, 'ROLLBACK')).toBe('ok');
    release();
    expect(await delayed).toBe('refused UNAVAILABLE');
  });

  it('is lost if the node that relays the response to BEGIN ends', async () => {
    await execute(b, 'BEGIN');
    await b.close();
    await eventually(() => expect(a.sessions.count).toBe(0));
    expect(await send(a, put(1))).toBe('TRANSACTION_LOST open');
  });

  it.each([
    ['of another volume', () => sync(b, 'other')],
    ['that comes late', () => timers.pass(SYNC_WITHIN_MS).then(() => sync(b))],
  ])('is lost if BEGIN is followed only by a sync %s', async (_which, otherSync) => {
    await execute(b, 'BEGIN');
    await otherSync();
    expect(await send(b, put(1))).toBe('TRANSACTION_LOST open');
    expect(await send(b, 'COMMIT')).toBe('TRANSACTION_LOST');
  });

  it('can be committed without a sync, because COMMIT shows that the client knows of it', async () => {
    await execute(b, `BEGIN; ${put(1)}`);
    expect(await send(b, 'COMMIT')).toBe('ok');
    expect(await committed()).toEqual([1]);
  });

  it('does not begin unless it is listed', async () => {
    registers.isReadOnly = true;
    expect(await send(a, 'BEGIN')).toBe('refused NO_QUORUM');
    expect(await send(a, put(1))).toBe('ok');
    expect(await committed()).toEqual([1]);
  });

  it('is not open after a BEGIN that did not run', async () => {
    isUnavailable = true;
    expect(await send(a, 'BEGIN')).toBe('NO_QUORUM');
    isUnavailable = false;
    expect(await send(a, put(1))).toBe('ok');
  });

  it('reports its commit even if it cannot be unlisted, and lists the next one again', async () => {
    await send(a, `BEGIN; ${put(1)}`);
    registers.isReadOnly = true;
    expect(await send(a, 'COMMIT')).toBe('ok');
    expect(await send(b, put(2))).toBe('ok');
    expect(await send(b, 'BEGIN')).toBe('refused NO_QUORUM');
    expect(await committed()).toEqual([1, 2]);
  });
});

describe('the connection of an embedded replica', () => {
  it('keeps last_insert_rowid() at the primary, and never reports a lost value', async () => {
    await send(b, put(10));
    expect(await send(a, put('last_insert_rowid()'))).toBe('ok');
    await source.closeIdleConnections('main');
    expect(engine.openConnections).toBe(0);
    expect(await send(b, put('last_insert_rowid()'))).toBe('UNAVAILABLE');
    expect(await committed()).toEqual([1, 10]);
  });

  it('reports once that its settings are gone', async () => {
    await send(a, 'PRAGMA foreign_keys = off');
    await source.closeIdleConnections('main');
    expect(await send(b, put(1))).toBe('ok');
    await expire();
    expect([await send(b, put(2)), await send(b, put(3))]).toEqual(['STREAM_EXPIRED', 'ok']);
  });

  it("has nothing to lose when foreign keys are back at the volume's setting", async () => {
    for (const sql of ['PRAGMA foreign_keys = off', 'BEGIN', 'COMMIT', 'PRAGMA foreign_keys = ON;'])
      await send(a, sql);
    await expire();
    expect(await send(b, put(1))).toBe('ok');
  });
});
