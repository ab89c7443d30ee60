import { describe, it } from 'vitest';
import { FORGETTING_CASES } from './cases.ts';

describe('forgetting dropped volumes', { timeout: 300_000 }, () => {
  for (const [title, run] of Object.entries(FORGETTING_CASES)) it(title, run);
});
