/** A stream that takes over a parked connection cannot tell it from a new one. */
import { afterAll, beforeAll, beforeEach, expect, it, vi } from 'vitest';
import type { EngineConnection } from '../../compute-node/engine/api.ts';
import { MAX_PARKED, ParkedConnections } from '../../compute-node/engine/volume/parked-connections.ts';
import type { ComputeNode } from '../../compute-node/node.ts';
import type { Binding } from '../../src/access/binding.ts';
import type { Role } from '../../src/access/roles.ts';
import { silentLogger } from '../../src/adapters/logger.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import { testLimits } from '../support/engine/core-harness.ts';
import { InProcessCluster } from '../support/processes/in-process-cluster.ts';
import { valuesOf } from '../support/engine/tenants.ts';
import { until } from '../support/until.ts';

const MAX_CONNECTIONS = 4;
const INSERT = 'INSERT INTO t VALUES (NULL)';
const take = vi.spyOn(ParkedConnections.prototype, 'take');
let cluster: InProcessCluster;
let node: ComputeNode;
let name: string;
let volumes = 0;

async function connect(role: Role = 'admin', binding?: Binding) {
  const client = { name: '', from: null, binding };
  return (
    await node.sessions(name, { isNearby: false, grants: [{ volumes: name, role }], client })
  ).connect();
}

/** Runs the statements, closes the connection, and returns all values. */
async function use(connecting: EngineConnection | Promise<EngineConnection>, ...statements: string[]) {
  const connection = await connecting;
  try {
    const values = [];
    for (const sql of statements) values.push(...(await valuesOf(connection, sql)));
    return values;
  } finally {
    await connection.close();
  }
}

const stream = (...statements: string[]) => use(connect(), ...statements);

beforeAll(async () => {
  cluster = await InProcessCluster.start();
  const engineLimits = { ...testLimits, maxConnections: MAX_CONNECTIONS };
  node = await cluster.openCompute('c1', silentLogger, { engineLimits });
});
afterAll(() => cluster?.destroy());

beforeEach(async () => {
  name = `app-${++volumes}`;
  await node.createVolume(name);
  await stream('CREATE TABLE t (id INTEGER PRIMARY KEY)', INSERT);
});

it('passes on the connection, but not its counts of writes', async () => {
  await stream(INSERT);
  expect(await stream('SELECT last_insert_rowid(), changes(), total_changes()')).toEqual([0n, 0n, 0n]);
  expect(take).toHaveLastReturnedWith(expect.objectContaining({ id: expect.any(Number) }));
});

it.each([
  ['CREATE TEMP TABLE own (x)', ['SELECT count(*) FROM sqlite_temp_schema']],
  ['PRAGMA foreign_keys = OFF', ['PRAGMA foreign_keys']],
  ['PRAGMA busy_timeout = 7', ['PRAGMA busy_timeout']],
  ['EXPLAIN PRAGMA case_sensitive_like = ON', ["SELECT 'a' LIKE 'A'"]],
  ['EXPLAIN PRAGMA auto_vacuum = FULL', ['VACUUM', 'PRAGMA auto_vacuum']],
])('passes on nothing of %s', async (sql, probe) => {
  const before = await stream(...probe);
  await stream(sql);
  expect(await stream(...probe)).toEqual(before);
});

it('parks no connection that holds temporary tables', async () => {
  await stream('CREATE TEMP TABLE own (x)');
  await stream();
  expect(take).toHaveLastReturnedWith(null);
});

it('passes on no right', async () => {
  await expect(use(connect('write'), 'DROP TABLE t')).rejects.toThrow('SQLITE_AUTH');
  await expect(use(connect('read'), INSERT)).rejects.toThrow(/SQLITE_(AUTH|READONLY)/);
  await stream('DROP TABLE t');
});

it('keeps a closed stream away from the next', async () => {
  const { engine } = await node.volume(name);
  const first = await engine.connect({ readonly: false });
  await first.close();
  const second = await engine.connect({ readonly: false });
  const writing = valuesOf(second, INSERT);
  first.interrupt();
  first.renew();
  await expect(use(first, INSERT)).rejects.toThrow('the connection was closed');
  await writing;
  expect(await use(second, 'SELECT last_insert_rowid()')).toEqual([2n]);
});

it('obeys a revocation', async () => {
  const binding = await node.tokens.bind(name);
  await use(connect('write', binding), 'SELECT 1');
  const open = await connect('write', binding);
  await valuesOf(open, 'BEGIN IMMEDIATE');
  await valuesOf(open, INSERT);
  await node.tokens.revoke(name);
  await until(() => open.hasEnded);
  await open.close();
  expect(await stream('PRAGMA busy_timeout = 0', `${INSERT} RETURNING id`)).toEqual([0n, 2n]);
  await use(connect('write'), 'SELECT 1');
  await expect(use(connect('write', binding), 'SELECT 1')).rejects.toMatchObject({ code: 'UNAUTHORIZED' });
});

it("obeys a block, which Tidemark's own connections ignore", async () => {
  const { engine } = await node.volume(name);
  await node.restrictions.change(name, { blockWrites: true });
  await use(engine.connect({ readonly: false, role: 'admin', isInternal: true }), INSERT);
  await expect(stream(INSERT)).rejects.toThrow('VOLUME_BLOCKED');
  await use(engine.connect({ readonly: false, role: 'admin', isInternal: true }), INSERT);
  await node.restrictions.change(name, { blockReads: true });
  await expect(stream('SELECT 1')).rejects.toMatchObject({ code: 'VOLUME_BLOCKED' });
});

it('ends with a failover', async () => {
  const other = await cluster.openCompute('c2', silentLogger);
  const moved = new TidemarkError('DEPOSED', 'the volume has moved');
  await stream('SELECT 1');
  await node.closeHere(name, moved);
  await use(other.connect(name), INSERT);
  await cluster.closeCompute(other);
  expect(await stream('SELECT id FROM t')).toEqual([1n, 2n]);
});

it('does not follow a reused name', async () => {
  await node.timelines.drop(name);
  await node.createVolume(name);
  expect(await stream('CREATE TABLE u (x)', 'SELECT name FROM sqlite_schema')).toEqual(['u']);
});

it('counts as no connection, and causes no refusal', async () => {
  const { engine } = await node.volume(name);
  for (const role of ['read', 'write', 'admin'] as const) {
    const all = await Promise.all(
      Array.from({ length: MAX_CONNECTIONS }, () => engine.connect({ readonly: false, role })),
    );
    // With a higher slot, two connections could share the cell that interrupts them.
    expect(all.map((connection) => Reflect.get(connection, 'slot')).sort()).toEqual([1, 2, 3, 4]);
    await expect(connect(role)).rejects.toMatchObject({ code: 'OVERLOADED' });
    for (const connection of all) expect(await use(connection, 'SELECT id FROM t')).toEqual([1n]);
    expect(engine.status().connections).toBe(0);
  }
});

it('keeps a bounded number, for a bounded time', async () => {
  let open = 0;
  const threadOptions = { readonly: false, role: 'schema' } as const;
  const fill = () => {
    const parked = new ParkedConnections(() => open--);
    while (parked.park({ id: open, slot: open, threadOptions }, { readonly: false })) open++;
  };
  fill();
  expect(open).toBe(MAX_PARKED.volume);
  for (let i = 0; i < 100; i++) fill();
  expect(open).toBeLessThanOrEqual(MAX_PARKED.process);
  await until(() => open === 0);
});
