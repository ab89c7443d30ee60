import { describe, expect, it } from 'vitest';
import { RecentCreations } from '../../../../compute-node/volumes/recent-creations.ts';

const EPOCH = { number: 1, writerId: 'creator' };

/** Returns the epoch with which a clone's first takeover skips the survey, or null if it does not. */
async function epochAfter({ runningMs, suspendedMs }: { runningMs: number; suspendedMs: number }) {
  let [monotonicMs, realMs] = [0, 0];
  const clones = new RecentCreations({
    now: () => ({ monotonicMs, wallMicros: realMs * 1_000 }),
    uptimeMs: () => realMs,
  });
  const named = { name: 'dev' } as never;
  clones.add({ named, epoch: EPOCH });
  [monotonicMs, realMs] = [runningMs, runningMs + suspendedMs];
  return clones.takeOver(
    'dev',
    async () => named,
    async (_, ownLastEpoch) => ownLastEpoch as never,
  );
}

describe("a clone's first takeover", () => {
  it('skips the search for a primary right after the clone was created', async () => {
    expect(await epochAfter({ runningMs: 100, suspendedMs: 0 })).toEqual(EPOCH);
  });

  it('looks for a primary later, also if the machine was suspended meanwhile', async () => {
    expect(await epochAfter({ runningMs: 5_000, suspendedMs: 0 })).toBeNull();
    expect(await epochAfter({ runningMs: 100, suspendedMs: 5_000 })).toBeNull();
  });
});
