/** The engine of a secondary region, with SQLite in memory as the primary region. */
import { setImmediate as turn } from 'node:timers/promises';
import { describe, expect, it, onTestFinished } from 'vitest';
import { runQueries, stepOf } from '../../../../../compute-node/engine/volume/queries.ts';
import type {
  BatchEvent,
  EngineConnection,
  RunOptions,
  Step,
} from '../../../../../compute-node/engine/api.ts';
import type { RegionLink } from '../../../../../compute-node/features/global/link/link.ts';
import { ForwardingEngine } from '../../../../../compute-node/features/global/sql/forwarding-engine.ts';
import type { SqlLinks } from '../../../../../compute-node/features/global/sql/sql-links.ts';
import { toLsn } from '../../../../../src/log/lsn.ts';
import { MemoryEngine } from '../../../../support/engine/memory-engine.ts';

/** The secondary region's LSNs are this much above the primary region's. */
const OFFSET = 1_000;
const TENURE = { number: 1, primary: 'us' };
const MANY_ROWS =
  'WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n WHERE i < 3000) SELECT i FROM n';

async function forwarding() {
  const [local, primary] = [new MemoryEngine(), new MemoryEngine()];
  onTestFinished(async () => void (await Promise.all([local.close(), primary.close()])));
  const remote = await primary.connect({ readonly: false });
  const copy = { isBehind: false };
  const link = {
    name: 'main',
    opened: { engine: local },
    state: {
      ...TENURE,
      earlier: [],
      stale: null,
      anchors: [{ own: OFFSET, copy: 'us', other: 0, micros: 0, length: null }],
    },
    context: { commitTimeoutMs: 0 },
    log: { vdl: OFFSET + 7 },
    nowMs: 0,
    isAnchored: true,
    offer: null,
    successor: null,
    primary: { region: 'us', silentMs: () => 0 },
    hasApplied: () => !copy.isBehind,
    callCopy: async () => ({ view: { ...TENURE, isCurrent: true, phase: 'primary', lsn: primary.lsn } }),
    // Every wait times out after one turn of the event loop.
    until: (condition: () => boolean) => turn().then(condition),
    untilSettled: (promise: Promise<unknown>) => promise.then(() => true),
    pause: async () => {},
    notify: () => {},
    requireOpen: () => {},
  };
  const sqlLinks = { connect: async () => ({ connection: remote, tenure: TENURE, retireLink: () => {} }) };
  const engine = new ForwardingEngine(link as unknown as RegionLink, sqlLinks as unknown as SqlLinks);
  const connection = await engine.connect({ readonly: false });
  await run(connection, 'CREATE TABLE t (v)');
  return { connection, primary, remote, copy, link, engine };
}

function run(connection: EngineConnection, sql: string, events: BatchEvent[] = []) {
  const onEvent = (event: BatchEvent): void => void events.push(event);
  return connection.run([stepOf({ sql, args: [] }, 0)], { consistency: 'session', onEvent });
}

describe('a forwarded batch', () => {
  it("runs with strong consistency, and shows only this region's LSNs", async () => {
    const { connection, primary, remote } = await forwarding();
    const runThere = remote.run.bind(remote);
    remote.run = (steps: readonly Step[], options: RunOptions) =>
      runThere(steps, {
        ...options,
        onEvent: (event) =>
          options.onEvent(event.kind === 'step-end' ? { ...event, commitLsn: toLsn(5) } : event),
      });
    const events: BatchEvent[] = [];
    expect((await run(connection, 'INSERT INTO t VALUES (1)', events)).lsn).toBe(OFFSET + 7);
    expect(events.at(-1)).toMatchObject({ commitLsn: OFFSET + 5 });
    expect(primary.runs.at(-1)?.consistency).toBe('strong');
  });

  it('is not sent while the copy has no position, because a backtrack may still reopen it', async () => {
    const { connection, primary, link, engine } = await forwarding();
    link.isAnchored = false;
    link.until = async (condition) => {
      if (!condition()) await engine.close();
      return condition();
    };
    const batches = primary.runs.length;
    await expect(run(connection, 'INSERT INTO t VALUES (1)')).rejects.toMatchObject({ code: 'DEPOSED' });
    expect(primary.runs).toHaveLength(batches);
  });

  it('is not sent to a region that has lost the primary role', async () => {
    const { connection, primary, link } = await forwarding();
    Object.assign(link.state, { number: 2, primary: 'asia' });
    const batches = primary.runs.length;
    await expect(run(connection, 'INSERT INTO t VALUES (1)')).rejects.toMatchObject({ code: 'DEPOSED' });
    expect(primary.runs).toHaveLength(batches);
  });

  it('has an unknown outcome if its commit does not arrive here in time', async () => {
    const { connection, copy } = await forwarding();
    copy.isBehind = true;
    await expect(run(connection, 'INSERT INTO t VALUES (1)')).rejects.toMatchObject({
      code: 'OUTCOME_UNKNOWN',
    });
  });
});

describe('a forwarded transaction', () => {
  it.each<[string, (connection: EngineConnection) => Promise<unknown>]>([
    ['a result', (connection) => run(connection, 'INSERT INTO t VALUES (2)')],
    ['a part of a large result', (connection) => run(connection, MANY_ROWS)],
    [
      'the error of a script',
      (connection) => connection.runScript('INSERT INTO t VALUES (2); nonsense', { consistency: 'session' }),
    ],
  ])('is rolled back if it cannot deliver %s', async (_, send) => {
    const { connection, primary, copy } = await forwarding();
    await run(connection, 'BEGIN');
    await run(connection, 'INSERT INTO t VALUES (1)');
    copy.isBehind = true;
    await expect(send(connection)).rejects.toMatchObject({ code: 'UNAVAILABLE' });
    copy.isBehind = false;
    await expect(run(connection, 'COMMIT')).rejects.toMatchObject({ code: 'DEPOSED' });
    const reader = await primary.connect({ readonly: true });
    expect(await runQueries(reader, [{ sql: 'SELECT v FROM t', args: [] }])).toEqual([[]]);
  });
});
