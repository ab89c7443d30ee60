import { describe, it } from 'vitest';
import { ANNOUNCEMENT_CASES } from './announcement-cases.ts';
import { LEARNER_CASES } from './learner-cases.ts';
import { MOVE_CASES } from './move-cases.ts';
import { SEAT_CASES } from './seat-cases.ts';

describe('a cluster that heals itself', { timeout: 300_000 }, () => {
  for (const [title, run] of Object.entries({
    ...SEAT_CASES,
    ...LEARNER_CASES,
    ...MOVE_CASES,
    ...ANNOUNCEMENT_CASES,
  }))
    it(title, run);
});
