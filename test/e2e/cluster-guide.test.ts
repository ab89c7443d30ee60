/** Follows the pages on running a cluster and on copying it, with a machine for each address. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { createClient } from '@libsql/client';
import { beforeEach, expect, it, onTestFinished } from 'vitest';
import { Networks } from '../chaos/places/networks.ts';
import { follow, Machines, OWN } from '../support/processes/machines.ts';

const pageOf = (name: string): string =>
  readFileSync(join(import.meta.dirname, '../../docs/operation', name), 'utf8');
const PAGE = pageOf('cluster.md');
const SHARED_PROCESS = PAGE.indexOf('## Several storage nodes in one process');
const SECOND_COMPUTE_NODE = '10.0.2.9';

const missing = await Networks.missing();
beforeEach(({ skip }) => {
  skip(missing !== null && !process.env.CI, `NO SEPARATE HOSTS ON THIS MACHINE: ${missing}`);
  expect(missing).toBeNull();
});

it('starts a cluster whose second compute node writes across a failover', { timeout: 600_000 }, async () => {
  const page = PAGE.slice(0, SHARED_PROCESS);
  const machines = await Machines.open(page);
  const db = createClient({ url: `http://${machines.hostOf(SECOND_COMPUTE_NODE)}:8080/main/` });
  onTestFinished(() => db.close());

  const acknowledged: number[] = [];
  const writeUntil = async (isDone: () => boolean): Promise<void> => {
    for (let id = acknowledged.length; !isDone(); id += 1) {
      await db.execute({ sql: 'INSERT INTO written VALUES (?)', args: [id] }).then(
        () => acknowledged.push(id),
        (error: { code: string }) => expect(error.code).toBe('OUTCOME_UNKNOWN'),
      );
      await sleep(50);
    }
  };
  await follow(page, machines, async (address) => {
    await db.execute('CREATE TABLE written(id INTEGER PRIMARY KEY)');
    await writeUntil(() => acknowledged.length === 5);
    expect(await machines.primary(SECOND_COMPUTE_NODE)).toBe('compute-1');
    let enough = Number.POSITIVE_INFINITY;
    const failure = machines.switchOff(address).then(() => {
      enough = acknowledged.length + 5;
    });
    await Promise.all([failure, writeUntil(() => acknowledged.length >= enough)]);
  });

  expect(await machines.primary(SECOND_COMPUTE_NODE)).toBe('compute-2');
  expect(acknowledged.length).toBeGreaterThanOrEqual(10);
  const { rows } = await db.execute('SELECT id FROM written');
  expect(rows.map(({ id }) => id)).toEqual(expect.arrayContaining(acknowledged));
});

it('runs two storage nodes in one process', { timeout: 600_000 }, async () => {
  const page = PAGE.slice(SHARED_PROCESS);
  await follow(page, await Machines.open(page));
});

it('starts a staging cluster from disk images beside production', { timeout: 600_000 }, async () => {
  const [production, staging] = [PAGE.slice(0, PAGE.indexOf('## Try a failover')), pageOf('staging.md')];
  const machines = await Machines.open(production + staging);
  await follow(production, machines);
  const sql = (text: string) => machines.run(OWN, `tidemark sql --url http://10.0.1.9:8080 -e "${text}"`);
  await sql('CREATE TABLE visit AS SELECT 1 AS at');
  const [originals = [], copies = []] = [production, staging].map(
    (page) => page.match(/(?<=@)[\d.]+/g) ?? [],
  );
  machines.copyDisks(originals.map((address, i) => [address, copies[i]!]));
  await follow(staging, machines);
  await sql('INSERT INTO visit VALUES (2)');
  for (const address of originals)
    await machines.run(OWN, `tidemark health --storage-node ${address}:7100 --voting`);
});
