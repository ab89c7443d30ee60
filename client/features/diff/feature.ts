/** The calls of the routes that compare and merge. It adds nothing to `open()`. */
import type { ClientFeature } from '../../feature.ts';

export const DIFF: ClientFeature = {
  name: 'diff',
  needs: [],
};
