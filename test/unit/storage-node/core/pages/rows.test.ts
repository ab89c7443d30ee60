import { describe, it } from 'vitest';
import { ROW_CASES } from '../../../../support/storage/row-cases.ts';

describe('a storage node', () => {
  it.each(Object.entries(ROW_CASES))('%s', (_, run) => run());
});
