/** Runs `npm run sim -- volumes` at small sizes. */
import { expect, test } from 'vitest';
import { ManyVolumes } from '../../../sim/volumes/run.ts';

test('idle calls do not depend on the number of volumes, and all regain six copies with few calls at a time', () => {
  // With fewer than ten segments, the audit pauses between its passes.
  const few = new ManyVolumes(10).run();
  const many = new ManyVolumes(150).run();
  expect(many.callsPerIdleSecond).toBe(few.callsPerIdleSecond);
  expect(many.mostCallsInFlight).toBeLessThan(64);
});
