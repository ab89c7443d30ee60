/** The calls of the routes that compare and merge. It adds nothing to `open()`. */
import type { ClientFeature } from '../../feature.ts';

export const diffFeature: ClientFeature = {
  name: 'diff',
  needs: [],
};
