/** Measures what customers notice of a neighbour that misbehaves, and of the death of their compute node. */
import { setTimeout as sleep } from 'node:timers/promises';
import { WsConnection } from '../drivers/ws.ts';
import { runLoad } from '../load.ts';
import { inParallel } from '../many-volumes.ts';
import type { SuiteOutcome } from '../suite.ts';
import { atMost } from '../target.ts';
import { STATEMENTS } from './template.ts';
import { CLIENTS, type TenantCluster, tenantName } from './tenant-cluster.ts';

const ENDLESS = 'WITH RECURSIVE c(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c)';
/** The last one cannot be interrupted, and ends only with its thread. */
const NUISANCES = {
  'an endless statement': `INSERT INTO notes ${ENDLESS} SELECT max(n) FROM c`,
  'a full heap': `INSERT INTO notes ${ENDLESS} SELECT length(json_group_array(printf('%.*c', 100000, n))) FROM c`,
  'an instruction that never yields':
    "INSERT INTO notes SELECT instr(printf('%.*c', 8000000, 'a'), printf('%.*cb', 4000000, 'a'))",
};
const BYSTANDERS = { volumes: 100, clients: 4, durationMs: 3_000 };
const RETRY_MS = 500;
const GIVE_UP_MS = 300_000;

export async function besideNuisances(cluster: TenantCluster): Promise<SuiteOutcome> {
  let [sent, failed] = [0, 0];
  const select = async (): Promise<void> => {
    try {
      await cluster.client(tenantName(sent++ % BYSTANDERS.volumes)).run(STATEMENTS.select(''), [0]);
    } catch {
      failed += 1;
    }
  };
  const operations = Array.from({ length: BYSTANDERS.clients }, () => select);
  const watch = () => runLoad({ operations, warmUpMs: 0, durationMs: BYSTANDERS.durationMs });
  const waits: Record<string, number> = {};
  for (const [name, sql] of Object.entries(NUISANCES)) {
    cluster.say(`Selecting beside ${name}…`);
    await cluster.admin.json('POST', '/-/volumes', { name: 'nuisance' });
    const neighbour = await WsConnection.open({ ...cluster.target, volume: 'nuisance' });
    await neighbour.execute('CREATE TABLE notes (id INTEGER PRIMARY KEY)');
    await watch();
    // With several threads, the neighbour might have one to itself.
    await cluster.untilAtMost('tidemark_sql_threads{role="writer"}', 1);
    await inParallel(1, 0, BYSTANDERS.volumes, select);
    neighbour.execute(sql).catch(() => undefined);
    const startMs = performance.now();
    const { maxMs } = await watch();
    // A select that outlasts the phase is not in its figures.
    waits[name] = Math.max(maxMs, performance.now() - startMs - BYSTANDERS.durationMs);
    neighbour.close();
    await Promise.all([cluster.admin.json('DELETE', '/-/volumes/nuisance?force=true'), watch()]);
  }
  return {
    tables: [],
    targets: [
      ...Object.entries(waits).map(([name, ms]) => atMost(`longest wait beside ${name}`, 300, 'ms', ms)),
      atMost('selects that failed beside them', 0, '', failed),
    ],
    results: { neighbours: { waits, failed } },
  };
}

/** Kills the owner of all volumes under writes. One client for each volume then writes at the other compute node. */
export async function killOwner(cluster: TenantCluster): Promise<SuiteOutcome> {
  const { size, own } = cluster;
  cluster.say(`Killing the compute node that owns ${size} busy volumes…`);
  const acknowledged = Array.from({ length: size }, (): number[] => []);
  let lastId = 0;
  const write = async (tenant: number, computeNode: number): Promise<boolean> => {
    const id = ++lastId;
    try {
      await cluster.client(tenantName(tenant), computeNode).run('INSERT INTO notes VALUES (?)', [id]);
    } catch {
      return false;
    }
    acknowledged[tenant]!.push(id);
    return true;
  };
  const writes = 3 * size;
  let killedAtMs = 0;
  await inParallel(CLIENTS, 0, writes + 1, async (i) => {
    if (i < writes) await write(i % size, 0);
    else {
      killedAtMs = performance.now();
      process.kill(own.pid('compute'), 'SIGKILL');
    }
  });
  let retries = 0;
  await inParallel(size, 0, size, async (tenant) => {
    while (!(await write(tenant, 1)) && performance.now() - killedAtMs < GIVE_UP_MS) {
      retries += 1;
      await sleep(RETRY_MS);
    }
  });
  const seconds = (performance.now() - killedAtMs) / 1_000;
  let lost = 0;
  await inParallel(CLIENTS, 0, size, async (tenant) => {
    const rows = await cluster.client(tenantName(tenant), 1).query('SELECT id FROM notes', []);
    lost += acknowledged[tenant]!.filter((id) => !rows.some(([stored]) => Number(stored) === id)).length;
  });
  return {
    tables: [],
    targets: [
      atMost(`time until all ${size} volumes of a killed compute node take writes`, 30, 's', seconds),
      atMost(`writes lost with it, of ${acknowledged.flat().length} acknowledged`, 0, '', lost),
    ],
    results: { kill: { seconds, retries, lost } },
  };
}
