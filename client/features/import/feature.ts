/** The upload of SQLite files. It adds nothing to `open()`. */
import type { ClientFeature } from '../../feature.ts';

export const importFeature: ClientFeature = {
  name: 'import',
  needs: [],
};
