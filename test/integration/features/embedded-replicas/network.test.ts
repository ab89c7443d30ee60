/** libSQL's real clients on a network that loses and delays messages. Two servers share an engine in memory. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { CurrentState, ReplicaSource } from '../../../../compute-node/features/embedded-replicas/api.ts';
import { toPageNumber, type VolumeId } from '../../../../src/log/lsn.ts';
import {
  type FaultyNetwork,
  startFaultyNetwork,
} from '../../../support/features/embedded-replicas/faulty-network.ts';
import { startTestServer, type TestServer } from '../../../support/clients/hrana-server.ts';
import { postJson } from '../../../support/clients/raw-clients.ts';
import { ManualTimers } from '../../../support/manual-timers.ts';
import { MemoryEngine } from '../../../support/engine/memory-engine.ts';
import {
  MemoryRegisters,
  memoryReplicaSource,
} from '../../../support/features/embedded-replicas/memory-replica-source.ts';
import { type RemoteObject, startReplicaProcess } from '../../../support/clients/replica-process.ts';

interface Route {
  readonly isPrimary: boolean;
  readonly isHttpProxy: boolean;
  readonly unsafeReplicaTransactions?: boolean;
}

/** These tests only write, so the replicas stay empty. */
const EMPTY_VOLUME: CurrentState = {
  volume: 'volume-1' as VolumeId,
  position: 1,
  openedAtMicros: 1,
  updateFrom: async () => ({
    databasePages: 1,
    pageCount: 1,
    async *read() {
      yield [{ page: toPageNumber(1), data: new Uint8Array() }];
    },
    close: () => {},
  }),
};
const BEGIN = /Execute.*BEGIN/s;
const put = (n: number): string => `INSERT INTO t VALUES (${n})`;
const executing = (n: number): RegExp => new RegExp(`Execute.*VALUES \\(${n}\\)`, 's');

const directory = mkdtempSync(join(tmpdir(), 'tidemark-replicas-'));
const child = startReplicaProcess();
let files = 0;
let engine: MemoryEngine;
let primary: TestServer;
let other: TestServer;
let network: FaultyNetwork;

afterAll(async () => {
  await child.stop();
  rmSync(directory, { recursive: true, force: true });
});

const newPath = (): string => join(directory, `${files++}.db`);
const openClient = (): Promise<RemoteObject> =>
  child.clients.make('createClient', { url: `file:${newPath()}`, syncUrl: `${network.url}/main/` });
const openDatabase = (options = {}): Promise<RemoteObject> =>
  child.clients.make('database', newPath(), { syncUrl: `${network.url}/main/`, ...options });

async function committed(): Promise<unknown[]> {
  const { body } = await postJson(primary.url, { statements: ['SELECT n FROM t ORDER BY n'] });
  return body[0].results.rows.flat();
}

async function startServers(route: Route): Promise<void> {
  const { isPrimary, isHttpProxy, unsafeReplicaTransactions = false } = route;
  engine = new MemoryEngine();
  const registers = new MemoryRegisters();
  const start = (incarnation: string, own: Partial<ReplicaSource>): Promise<TestServer> => {
    const source = memoryReplicaSource(registers, { currentState: async () => EMPTY_VOLUME, ...own });
    const member = { incarnation, secret: 'of the cluster' };
    const timers = new ManualTimers();
    return startTestServer({
      engine,
      member,
      timers,
      replicaSource: () => source,
      unsafeReplicaTransactions,
    });
  };
  primary = await start('primary', {});
  other = await start('other', {
    isPrimary: () => false,
    primaryElsewhere: async () => ({ incarnation: 'primary', url: primary.url }),
  });
  network = await startFaultyNetwork((isPrimary ? primary : other).url, isHttpProxy);
  await postJson(primary.url, { statements: ['CREATE TABLE t(n)'] });
}

afterEach(async () => {
  await network.close();
  await Promise.all([primary.close(), other.close()]);
  await engine.close();
  expect([...primary.logged, ...other.logged]).toEqual([]);
});

describe('an embedded replica behind an HTTP proxy', () => {
  const REFUSED = /UNSUPPORTED.*HTTP proxy.*TCP load balancer.*--unsafe-replica-transactions/;
  beforeEach(() => startServers({ isPrimary: false, isHttpProxy: true }));

  it('runs statements, whole scripts and read transactions, and is told why it cannot run others', async () => {
    const client = await openClient();
    await client.call('execute', put(1));
    await client.call('executeMultiple', `${put(2)}; BEGIN; ${put(3)}; COMMIT`);
    await client.call('batch', ['SELECT 1'], 'read');
    await expect(client.call('batch', [put(4)], 'write')).rejects.toThrow(REFUSED);
    await expect(client.make('transaction', 'write')).rejects.toThrow(REFUSED);
    await expect(client.call('executeMultiple', `${put(5)}; BEGIN; ${put(6)}`)).rejects.toThrow(REFUSED);
    await client.call('execute', put(7));
    expect(await committed()).toEqual([1, 2, 3, 7]);
  });

  it('commits an acknowledged write after it has missed the response to BEGIN and synced', async () => {
    const db = await openDatabase();
    network.dropResponse(BEGIN);
    await expect(db.call('exec', 'BEGIN')).rejects.toThrow(/WriteDelegation/);
    await db.call('sync');
    await db.call('exec', put(1));
    expect(await db.call('inTransaction')).toBe(false);
    expect(await committed()).toEqual([1]);
  });

  it('does not join the transaction of a failed script whose response it has missed', async () => {
    const db = await openDatabase();
    network.dropResponse(BEGIN);
    const script = `BEGIN; ${put(1)}; INSERT INTO missing VALUES (1); COMMIT`;
    await expect(db.call('exec', script)).rejects.toThrow(/WriteDelegation/);
    await db.call('sync');
    await expect(db.call('exec', put(2))).rejects.toThrow(/TRANSACTION_LOST/);
    for (const sql of ['ROLLBACK', put(3)]) await db.call('exec', sql);
    expect(await committed()).toEqual([3]);
  });
});

describe.each([
  { name: 'to the primary', isPrimary: true, isHttpProxy: false },
  { name: 'to another node', isPrimary: false, isHttpProxy: false },
  { name: 'through an HTTP proxy, with transactions allowed', isPrimary: false, isHttpProxy: true },
])('an embedded replica that connects $name', ({ isPrimary, isHttpProxy }) => {
  beforeEach(() => startServers({ isPrimary, isHttpProxy, unsafeReplicaTransactions: isHttpProxy }));

  it('gets no acknowledgement for a write after it has missed the response to BEGIN', async () => {
    const client = await openClient();
    network.dropResponse(BEGIN);
    await expect(client.call('batch', [put(1)], 'write')).rejects.toThrow(/WriteDelegation/);
    await expect(client.call('execute', put(2))).rejects.toThrow(/missed the response to BEGIN/);
    await client.call('execute', put(3));
    expect(await committed()).toEqual([3]);
  });

  it('can repeat a transaction after it has missed the response to BEGIN', async () => {
    const client = await openClient();
    network.dropResponse(BEGIN);
    await expect(client.call('batch', [put(1)], 'write')).rejects.toThrow(/WriteDelegation/);
    await client.call('batch', [put(1)], 'write');
    expect(await committed()).toEqual([1]);
  });

  it('does not commit a statement that arrives after its ROLLBACK', async () => {
    const client = await openClient();
    const deliver = network.delayRequest(executing(2));
    await expect(client.call('batch', [put(1), put(2)], 'write')).rejects.toThrow(/WriteDelegation/);
    await client.call('execute', put(3));
    await deliver();
    expect(await committed()).toEqual([3]);
  });

  it('does not run a late statement as part of the repeated transaction', async () => {
    const db = await openDatabase();
    const insert = async (): Promise<unknown> => (await db.make('prepare', put(1))).call('run');
    const deliver = network.delayRequest(executing(1));
    await db.call('exec', 'BEGIN');
    await expect(insert()).rejects.toThrow(/WriteDelegation/);
    for (const sql of ['ROLLBACK', 'BEGIN']) await db.call('exec', sql);
    await insert();
    await deliver();
    await db.call('exec', 'COMMIT');
    expect(await committed()).toEqual([1]);
  });

  it('writes normally after transactions that end either way', async () => {
    const db = await openDatabase();
    const statement = await db.make('prepare', 'INSERT INTO t VALUES (?)');
    for (let n = 0; n < 10; n++) {
      await db.call('exec', 'BEGIN');
      await statement.call('run', 1);
      await db.call('exec', n % 2 === 0 ? 'ROLLBACK' : 'COMMIT');
      await statement.call('run', 2);
    }
    expect((await committed()).join('')).toBe('1'.repeat(5) + '2'.repeat(10));
  });

  if (isHttpProxy) {
    it('is told that its transactions need readYourWrites', async () => {
      const db = await openDatabase({ readYourWrites: false });
      for (const sql of [put(1), `BEGIN; ${put(2)}; COMMIT`, 'BEGIN']) await db.call('exec', sql);
      await expect(db.call('exec', put(3))).rejects.toThrow(/TRANSACTION_LOST.*readYourWrites/);
      expect(await committed()).toEqual([1, 2]);
    });
    return;
  }

  it("does not take another replica's sync for a sign that it has received the response to BEGIN", async () => {
    const [db, neighbor] = [await openDatabase(), await openDatabase()];
    network.dropResponse(BEGIN);
    await expect(db.call('exec', 'BEGIN')).rejects.toThrow(/WriteDelegation/);
    for (const replica of [neighbor, db]) await replica.call('sync');
    await expect(db.call('exec', put(1))).rejects.toThrow(/TRANSACTION_LOST/);
  });

  it.each([true, false])(
    'does not commit a late statement that it has not prepared, with readYourWrites %s',
    async (readYourWrites) => {
      const db = await openDatabase({ readYourWrites });
      const deliver = network.delayRequest(executing(2));
      for (const sql of ['BEGIN', put(1)]) await db.call('exec', sql);
      await expect(db.call('exec', put(2))).rejects.toThrow(/WriteDelegation/);
      for (const sql of ['ROLLBACK', put(3), 'BEGIN', put(4), 'ROLLBACK']) await db.call('exec', sql);
      await deliver();
      expect(await committed()).toEqual([3]);
    },
  );
});
