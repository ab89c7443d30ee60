/** Follows docs/guides/customers.md. */
import { it } from 'vitest';
import { followGuide } from '../../../support/processes/guide.ts';

it('works from the template to the erasure', { timeout: 900_000 }, () =>
  followGuide('docs/guides/customers.md'),
);
