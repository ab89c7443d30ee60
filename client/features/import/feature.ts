/** The calls of the routes that import and export SQLite files. It adds nothing to `open()`. */
import type { ClientFeature } from '../../feature.ts';

export const IMPORT: ClientFeature = {
  name: 'import',
  needs: [],
};
