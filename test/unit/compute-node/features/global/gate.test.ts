/** The gate of a primary region, and the engine behind it. */
import { setImmediate as turn } from 'node:timers/promises';
import { afterEach, describe, expect, it } from 'vitest';
import type { BatchEvent, RunOptions } from '../../../../../compute-node/engine/api.ts';
import { stepOf } from '../../../../../compute-node/engine/volume/queries.ts';
import { PrimaryGate } from '../../../../../compute-node/features/global/gate.ts';
import { LagMeter } from '../../../../../compute-node/features/global/link/lag-meter.ts';
import type { RegionLink } from '../../../../../compute-node/features/global/link/link.ts';
import type { View } from '../../../../../compute-node/features/global/link/messages.ts';
import { firstIdOf, firstRoster } from '../../../../../compute-node/features/global/link/roster.ts';
import { GatedEngine } from '../../../../../compute-node/features/global/sql/gated-engine.ts';
import { TidemarkError } from '../../../../../src/base/errors.ts';
import { toLsn } from '../../../../../src/log/lsn.ts';
import { MemoryEngine } from '../../../../support/engine/memory-engine.ts';

const FOLLOWING = { number: 1, position: { own: 1, other: 1, micros: 1 } } as View;

function gateWith(maxLagMs: number | null) {
  const now = { monotonicMs: 0, uptimeMs: 0, wallMs: 0 };
  const lag = new LagMeter();
  const link = {
    state: {
      number: 1,
      promotion: null,
      keyGap: 0,
      copy: 'us',
      roster: firstRoster(['us', 'eu'], maxLagMs),
      armed: maxLagMs === null ? [] : ['eu'],
    },
    log: { past: { manifest: { runs: [] } } },
    context: { clock: { now: () => now, uptimeMs: () => now.uptimeMs } },
    lag,
    contact: () => ({ lag }),
    successor: null as object | null,
    pause: () => new Promise(() => {}),
    notify: () => {},
  };
  const gate = new PrimaryGate(link as unknown as RegionLink);
  return {
    gate,
    link,
    now,
    answer: (view = FOLLOWING) => gate.onResponse(firstIdOf('eu'), view, { ...now }),
  };
}

describe('the gate', () => {
  it('waits for the first response after the volume is opened', () => {
    const { gate, answer } = gateWith(null);
    expect(gate.isOpen).toBe(false);
    answer();
    expect(gate.isOpen).toBe(true);
  });

  it('closes as soon as the other region is known to be promoted', () => {
    const { gate, link, answer } = gateWith(null);
    answer();
    link.successor = { number: 2 };
    expect(gate.isOpen).toBe(false);
  });

  it('closes while a commit older than the limit is not confirmed, although the other region responds', () => {
    const { gate, link, now, answer } = gateWith(1_000);
    link.lag.note(toLsn(5), 0);
    now.monotonicMs = 1_000;
    answer();
    expect(gate.isOpen).toBe(false);
    link.lag.confirm(toLsn(5));
    expect(gate.isOpen).toBe(true);
  });

  it('counts the time for which the machine was suspended', () => {
    const { gate, now, answer } = gateWith(1_000);
    answer();
    expect(gate.isOpen).toBe(true);
    now.uptimeMs = 1_000;
    expect(gate.isOpen).toBe(false);
  });

  it('is not kept open by a region that has stopped following', () => {
    const { gate, answer } = gateWith(1_000);
    answer({ ...FOLLOWING, position: null });
    expect(gate.isOpen).toBe(false);
  });
});

describe('a gated engine', () => {
  let engine: MemoryEngine;
  afterEach(() => engine.close());

  async function connect() {
    engine = new MemoryEngine();
    const closed = new TidemarkError('UNAVAILABLE', 'the gate is closed');
    const gate = { isOpen: true, whenOpen: () => (gate.isOpen ? turn() : Promise.reject(closed)) };
    const connection = await new GatedEngine(engine, gate).connect({ readonly: false });
    const run = (
      consistency: RunOptions['consistency'],
      sql: string[],
      onEvent = (_: BatchEvent): void => {},
    ) =>
      connection.run(
        sql.map((text, index) => stepOf({ sql: text, args: [] }, index)),
        { consistency, onEvent },
      );
    await run('strong', ['CREATE TABLE t (v)']);
    return { gate, connection, run };
  }

  it('holds writes and strong reads, and lets other reads pass', async () => {
    const { gate, run } = await connect();
    gate.isOpen = false;
    await expect(run('session', ['INSERT INTO t VALUES (1)'])).rejects.toThrow(/closed/);
    await expect(run('strong', ['SELECT 1'])).rejects.toThrow(/closed/);
    await run('session', ['SELECT 1']);
  });

  it('holds a batch of reads that commits an open transaction, and lets its ROLLBACK pass', async () => {
    const { gate, connection, run } = await connect();
    await run('session', ['BEGIN', 'INSERT INTO t VALUES (1)']);
    gate.isOpen = false;
    await expect(run('session', ['SELECT 1', 'COMMIT'])).rejects.toThrow(/closed/);
    expect(connection.isAutocommit).toBe(false);
    await run('strong', ['ROLLBACK']);
  });

  it('does not acknowledge a batch during which the gate has closed', async () => {
    const { gate, run } = await connect();
    const kinds: string[] = [];
    const onEvent = ({ kind }: BatchEvent): void => {
      kinds.push(kind);
      gate.isOpen = false;
    };
    await run('strong', ['INSERT INTO t VALUES (1)'], onEvent).catch(() => null);
    expect(kinds).toEqual(['step-begin']);
  });

  it('reports an unknown outcome for a script during which the gate has closed', async () => {
    const { gate, connection } = await connect();
    const running = connection.runScript('INSERT INTO t VALUES (1)', { consistency: 'strong' });
    gate.isOpen = false;
    await expect(running).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' });
  });
});
