/** The order of the layers of a client's connection. */
import { afterEach, beforeEach, expect, it } from 'vitest';
import type { NodeParts } from '../../../compute-node/assembly.ts';
import { sessionsOf } from '../../../compute-node/connections.ts';
import type { EngineConnection } from '../../../compute-node/engine/api.ts';
import { runQueries } from '../../../compute-node/engine/volume/queries.ts';
import { localLocator } from '../../../compute-node/volumes/routing/routed-connection.ts';
import { WrappedConnection } from '../../../compute-node/volumes/wrapped-engine.ts';
import { nodeClock } from '../../../src/adapters/clock.ts';
import { MemoryTenants, memoryBlocks } from '../../support/compute/memory-blocks.ts';
import { MemoryEngine } from '../../support/engine/memory-engine.ts';

let tenants: MemoryTenants;
let engine: MemoryEngine;
let connection: EngineConnection;
/** The layers that batches have reached. */
let reached: string[];

class Noting extends WrappedConnection {
  layer = '';
  override run(...batch: Parameters<EngineConnection['run']>) {
    reached.push(this.layer);
    return super.run(...batch);
  }
}

const noting = (layer: string, inner: EngineConnection) => Object.assign(new Noting(inner), { layer });
const run = (sql: string) => runQueries(connection, [{ sql, args: [] }]);

beforeEach(async () => {
  tenants = new MemoryTenants();
  engine = new MemoryEngine();
  reached = [];
  const snapshots = async () => {
    reached.push('timelines');
    return [];
  };
  const parts = {
    context: { clock: nodeClock },
    blocks: memoryBlocks(tenants),
    copies: { require: async () => ({ role: 'admin' }) },
    timelines: { snapshots },
    runningFeatures: { usage: { counted: (_: string, inner: EngineConnection) => noting('usage', inner) } },
    locator: localLocator(async () => noting('engine', await engine.connect({ readonly: false }))),
  };
  connection = await (await sessionsOf(parts as unknown as NodeParts, 'main')).connect();
});

afterEach(async () => {
  await connection.close();
  await engine.close();
});

it('counts SQL on its way to the engine', async () => {
  expect(await run('SELECT 7')).toEqual([[[7n]]]);
  expect(reached).toEqual(['usage', 'engine']);
});

it('answers a timeline statement before the counting', async () => {
  await run('SHOW SNAPSHOTS');
  expect(reached).toEqual(['timelines']);
});

it.each(['SELECT 7', 'SHOW SNAPSHOTS'])(
  'refuses %s on a blocked volume before any other layer',
  async (sql) => {
    tenants.set('main', { blockReads: true });
    await expect(run(sql)).rejects.toMatchObject({ code: 'VOLUME_BLOCKED' });
    expect(reached).toEqual([]);
  },
);
