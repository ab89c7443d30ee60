/**
 * Runs the chaos workload against one compute node's SQL engine, over a volume in memory. It finds nothing in
 * a healthy run, and detects tampering.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, expect, it } from 'vitest';
import { openEngine } from '../support/engine/open-engine.ts';
import { type Judgement, Load } from '../chaos/load.ts';
import { connect } from '../chaos/workload/connection.ts';
import { testLimits } from '../support/engine/core-harness.ts';
import { engineWorkerUrl } from '../support/engine/engine-worker.ts';
import { startTestServer } from '../support/clients/hrana-server.ts';
import { MemoryVolume } from '../support/engine/memory-volume.ts';

/** How many transactions a check needs. */
const ENOUGH = { acknowledged: 60, answered: 30 };

const closing: (() => Promise<void>)[] = [];
afterEach(async () => {
  for (const close of closing.splice(0).reverse()) await close();
});

/** Lets clients work for a while, runs `tamper`, and returns the verdict. */
async function judged(tamper: string | null): Promise<{ judgement: Judgement; violations: string[] }> {
  const volume = new MemoryVolume({ durabilityDelayMs: 2 });
  const engine = await openEngine({ volume, workerUrl: engineWorkerUrl, limits: testLimits });
  closing.push(() => engine.close());
  const server = await startTestServer({ volumes: [], engine });
  closing.push(() => server.close());
  const violations: string[] = [];
  const load = await Load.start({
    urls: [server.url],
    seed: 1,
    log: () => undefined,
    report: (violation) => violations.push(violation),
  });
  while (
    load.acknowledged().reduce((sum, count) => sum + count, 0) < ENOUGH.acknowledged ||
    load.answered() < ENOUGH.answered
  )
    await sleep(20);
  await load.abandon();
  if (tamper !== null) {
    const db = connect(server.url);
    await db.execute(tamper);
    db.close();
  }
  return { judgement: await load.judge(), violations };
}

it('finds no violation in a healthy run', async () => {
  const { judgement, violations } = await judged(null);
  expect(violations).toEqual([]);
  expect(judgement).toMatchObject({ lost: 0, duplicated: 0, invented: 0, unknown: 0 });
  // The workload violates constraints on purpose, and rolls back transactions.
  expect(judgement.refused).toBeGreaterThan(0);
});

it.each([
  ['an element that is lost', 'ledger: lost', 'DELETE FROM entry WHERE rowid = 3'],
  ['a text that is cut short', 'ledger: lost', "UPDATE text_list SET elements = ''"],
  ['a duplicated element', 'ledger: twice', 'INSERT INTO entry SELECT * FROM entry WHERE rowid = 3'],
  [
    'an element that was never appended',
    'ledger: invented',
    "INSERT INTO entry SELECT key, 1000, 1000000, x'' FROM entry",
  ],
  ['a register value that was never written', 'registers: invented', 'UPDATE register SET value = 1000000'],
  ['money that vanished', 'bank: total', 'UPDATE account SET balance = balance - 1 WHERE id = 1'],
  ['money that moved by itself', 'bank: balance', 'UPDATE account SET balance = balance + id * 4 - 22'],
  [
    'a body of other bytes',
    '1 rows have a body that differs',
    "UPDATE entry SET body = x'fcfdfe' WHERE rowid = 3",
  ],
])('finds %s', async (_, rule, tamper) => {
  const { violations } = await judged(tamper);
  expect(violations.join('\n')).toContain(rule);
});
