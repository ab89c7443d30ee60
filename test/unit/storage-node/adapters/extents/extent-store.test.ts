import { describe, it } from 'vitest';
import {
  COLLECTION_CASES,
  DAMAGE_CASES,
  ENCRYPTION_CASES,
  runCase,
  WRITE_CASES,
} from '../../../../support/storage/extent-cases.ts';

describe.each([
  ['the extent store', { ...WRITE_CASES, ...DAMAGE_CASES, ...ENCRYPTION_CASES }],
  ['the collector of extents', COLLECTION_CASES],
])('%s', (_, cases) => {
  it.each(Object.entries(cases))('%s', (_, run) => runCase(run));
});
