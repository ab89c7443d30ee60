/** Follows docs/operation/drill.md. */
import { it } from 'vitest';
import { followGuide } from '../../../support/processes/guide.ts';

it("leaves production's backup as it was", { timeout: 600_000 }, () =>
  followGuide('docs/operation/drill.md'),
);
