import { describe, expect, it } from 'vitest';
import { BatchRun } from '../../../../compute-node/engine/batch-run.ts';
import { LargeCommitSource } from '../../../../compute-node/engine/large-commit-source.ts';
import { packChanges } from '../../../../compute-node/engine/mtr-packing.ts';
import { TidemarkError } from '../../../../src/base/errors.ts';
import { toLsn } from '../../../../src/log/lsn.ts';
import { MemoryVolume } from '../../../support/engine/memory-volume.ts';
import { mtrOf } from '../../../support/log/writer-net.ts';

const KILLED = new TidemarkError('KILLED', 'by an operator');
const INTERRUPTED = new TidemarkError('INTERRUPTED', 'by its client');

/** Returns a batch whose commit of two parts has released `released` of them. */
async function committing(released: number) {
  const ignore = (): void => {};
  const run = new BatchRun({
    volume: new MemoryVolume(),
    isStrong: true,
    onEvent: null,
    credit: ignore,
    cancel: ignore,
    onDone: ignore,
  });
  const ends: string[] = [];
  const source: LargeCommitSource = new LargeCommitSource(
    { cpl: toLsn(2), count: 2, highestPage: 1 },
    {
      requestPart: () => source.onPart(packChanges(mtrOf([1]).changes)),
      endEngine: (reason) => {
        ends.push(reason.code);
        run.abandon(reason);
      },
    },
  );
  run.committing(source);
  const parts = source.parts[Symbol.asyncIterator]();
  for (let i = 0; i < released; i += 1) await parts.next();
  return { run, source, parts, ends };
}

describe('a large commit', () => {
  it('that is killed before its last part never releases that part, and reports a certain failure', async () => {
    const { run, parts, ends } = await committing(1);
    expect(run.commitProgress).toEqual({ sentPages: 1, totalPages: 2 });
    run.fail(KILLED);
    await expect(run.finished).rejects.toBe(KILLED);
    await expect(parts.next()).rejects.toMatchObject({ code: 'DEPOSED' });
    expect(ends).toEqual(['DEPOSED']);
  });

  it.each([
    ['is killed after its last part', 2, KILLED],
    ['goes on after its client has left', 1, INTERRUPTED],
  ])('that %s has an unknown outcome', async (_, released, error) => {
    const { run, source, ends } = await committing(released);
    run.fail(error);
    run.abandon(error);
    await expect(run.finished).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' });
    expect([source.isAbandoned, ends]).toEqual([false, []]);
  });
});
