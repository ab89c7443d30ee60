/** Imports of SQLite files. */
import type { ServedFeature } from '../../server/served-feature.ts';
import { IMPORT_ROUTES } from './server/routes.ts';

declare module '../../server/admin/api.ts' {
  interface FeatureRoutes extends Readonly<typeof IMPORT_ROUTES> {}
}

export const importFeature: ServedFeature = {
  name: 'import',
  needs: ['sqlean', 'vectors'],
  routes: IMPORT_ROUTES,
};
