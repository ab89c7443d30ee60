/**
 * Tests bounded-staleness reads on a read replica whose primary commits every millisecond and responds
 * slowly. Each read must see every commit that was older than its bound when the read arrived.
 */
import type { ReplicaLog } from '../../../../compute-node/log/replica/io/replica-log.ts';
import type { ReplicaFeed } from '../../../../compute-node/peers/link.ts';
import { ReadReplica } from '../../../../compute-node/volumes/routing/read-replicas.ts';
import { type Lsn, toLsn } from '../../../../src/log/lsn.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { ManualTimers } from '../../../support/manual-timers.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import type { Arena } from './arena.ts';

const READS = 100;
const LONGEST_WAY_MS = 200;

export const staleness: Arena = {
  async runSeed(seed) {
    const random = new SeededRandom(seed);
    const clock = new ManualClock();
    const timers = new ManualTimers();
    const committed = (): Lsn => toLsn(clock.now().monotonicMs);
    const travel = () => new Promise<void>((resolve) => timers.after(random.below(LONGEST_WAY_MS), resolve));
    const requestNewest = async (): Promise<Lsn | null> => {
      await travel();
      const response = random.chance(0.2) ? null : committed();
      await travel();
      return response;
    };
    const feed = { requestNewest } as ReplicaFeed;
    const volume = new ReadReplica({} as ReplicaLog, feed, () => Promise.reject(), clock);
    const violations: string[] = [];
    for (let i = 0; i < READS; i += 1) {
      const maxMs = random.below(3 * LONGEST_WAY_MS);
      const newest = committed();
      void volume.requestRecent(maxMs).then((lsn) => {
        if (lsn !== null && newest - lsn > maxMs)
          violations.push(`a read that may be ${maxMs} ms old is ${newest - lsn} ms old`);
      });
      const pauseMs = random.below(LONGEST_WAY_MS / 2);
      clock.advance(pauseMs);
      await timers.pass(pauseMs);
    }
    return violations;
  },
};
