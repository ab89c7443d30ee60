/** The calls of the routes that reset and mask clones. It adds nothing to `open()`. */
import type { ClientFeature } from '../../feature.ts';

export const previewsFeature: ClientFeature = {
  name: 'previews',
  needs: [],
};
