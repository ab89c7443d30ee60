/**
 * Tests what the engine reports to the volume about queued writers, so that their commits can share boxcars.
 */
import { describe, expect, it } from 'vitest';
import { BatchRun } from '../../../../compute-node/engine/batch-run.ts';
import { toLsn } from '../../../../src/log/lsn.ts';
import { CoreHarness } from '../../../support/engine/core-harness.ts';
import { MemoryVolume } from '../../../support/engine/memory-volume.ts';

describe('queued writers', () => {
  it('are counted with each commit', async () => {
    const h = await CoreHarness.create();
    const [a, b, c] = [h.connect(), h.connect(), h.connect()];
    h.ok(a, 'CREATE TABLE t (v)', 'BEGIN IMMEDIATE', 'INSERT INTO t VALUES (1)');
    const runs = [b, c].map((connection) => h.startSteps(connection, 'BEGIN IMMEDIATE'));
    h.turn();
    const lines: number[] = [];
    for (const connection of [a, b, c]) {
      if (connection !== a) h.ok(connection, 'INSERT INTO t VALUES (2)');
      h.ok(connection, 'COMMIT');
      lines.push(h.volume.inLine);
      h.turn();
    }
    expect(runs.every((run) => h.isDone(run))).toBe(true);
    expect(lines).toEqual([2, 1, 0]);
  });

  it.each([
    ['the owner of the writer lock', true],
    ['a commit', false],
  ])('are held up by %s: %s', async (_, holdsWriterLock) => {
    const volume = new MemoryVolume();
    volume.hold();
    const run = new BatchRun({
      volume,
      isStrong: false,
      onEvent: null,
      credit: () => {},
      cancel: () => {},
      onDone: () => {},
    });
    const done = { isAutocommit: false, holdsWriterLock, error: null, description: null, changeset: null };
    run.accept(
      {
        kind: 'output',
        connection: 1,
        run: 1,
        events: [],
        lsn: toLsn(7),
        needsConfirmation: false,
        bytes: 0,
        done,
      },
      async () => {},
    );
    expect(volume.waiting).toBe(1);
    expect(volume.urgent).toEqual(holdsWriterLock ? [7] : []);
  });
});
