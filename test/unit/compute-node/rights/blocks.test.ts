/** Blocks of reads, as a client's stream meets them. */
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import type { BatchEvent } from '../../../../compute-node/engine/api.ts';
import { type Consistency, STRONG } from '../../../../compute-node/session/consistency.ts';
import { idleTimers } from '../../../../compute-node/session/idle-timers.ts';
import { DEFAULT_SESSION_LIMITS } from '../../../../compute-node/session/limits.ts';
import type { SessionStream } from '../../../../compute-node/session/session-stream.ts';
import { Sessions } from '../../../../compute-node/session/sessions.ts';
import { TidemarkError } from '../../../../src/base/errors.ts';
import { stepOf } from '../../../support/engine/core-harness.ts';
import { MemoryTenants, memoryBlocks } from '../../../support/compute/memory-blocks.ts';
import { MemoryEngine } from '../../../support/engine/memory-engine.ts';

const BLOCKED = { code: 'VOLUME_BLOCKED', message: expect.stringContaining('unpaid') };
let tenants: MemoryTenants;
let engine: MemoryEngine;
let stream: SessionStream;

const block = () => tenants.set('main', { blockReads: true, blockReason: 'unpaid' });

async function rows(sql: string, consistency: Consistency = STRONG) {
  const events: BatchEvent[] = [];
  await stream.run({ steps: [stepOf(sql)], consistency, onEvent: (event) => void events.push(event) });
  return events.flatMap((event) => (event.kind === 'rows' ? event.rows : []));
}

beforeEach(async () => {
  tenants = new MemoryTenants();
  engine = new MemoryEngine();
  const blocks = memoryBlocks(tenants);
  stream = new Sessions(DEFAULT_SESSION_LIMITS, idleTimers).open(async () =>
    blocks.guard('main', await engine.connect({ readonly: false })),
  );
  await rows('CREATE TABLE t (x)');
});

afterEach(async () => {
  await stream.close();
  await engine.close();
});

it('refuses batches, scripts and descriptions, and keeps the connection', async () => {
  await rows('CREATE TEMP TABLE own AS SELECT 7');
  block();
  await expect(rows('SELECT 1')).rejects.toMatchObject(BLOCKED);
  await expect(stream.runScript('ROLLBACK; SELECT 1', STRONG)).rejects.toMatchObject(BLOCKED);
  await expect(stream.describe('SELECT * FROM t')).rejects.toMatchObject(BLOCKED);
  tenants.set('main', { blockWrites: true });
  expect(await rows('SELECT * FROM own')).toEqual([[7n]]);
});

it('commits no part of a transaction that has had a statement refused', async () => {
  await rows('BEGIN');
  block();
  await expect(rows('INSERT INTO t VALUES (1)')).rejects.toMatchObject(BLOCKED);
  tenants.set('main', {});
  for (const sql of ['INSERT INTO t VALUES (2)', 'COMMIT'])
    await expect(rows(sql)).rejects.toMatchObject(BLOCKED);
  expect(await rows('SELECT * FROM t')).toEqual([]);
});

it('catches up with a block that it has missed', async () => {
  tenants.isFresh = () => false;
  tenants.refresh = () => new Promise((resolve) => setImmediate(resolve)).then(block);
  await expect(rows('SELECT 1')).rejects.toMatchObject(BLOCKED);
});

it('makes no relaxed read wait without a quorum, and other requests only once', async () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  let fail = (_error: Error): void => {};
  tenants.isFresh = () => false;
  tenants.refresh = vi.fn(
    () =>
      new Promise<void>((_resolve, reject) => {
        fail = reject;
      }),
  );
  expect(await rows('SELECT 1', { ...STRONG, level: 'snapshot' })).toEqual([[1n]]);
  fail(new TidemarkError('NO_QUORUM', 'no quorum'));
  for (const value of [2n, 3n]) expect(await rows(`SELECT ${value}`)).toEqual([[value]]);
  expect(tenants.refresh).toHaveBeenCalledOnce();
  vi.useRealTimers();
});
