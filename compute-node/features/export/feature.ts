/** Exports of volumes as SQLite files. */
import type { ServedFeature } from '../../server/served-feature.ts';
import { EXPORT_ROUTES } from './routes.ts';

declare module '../../server/admin/api.ts' {
  interface FeatureRoutes extends Readonly<typeof EXPORT_ROUTES> {}
}

export const exportFeature: ServedFeature = {
  name: 'export',
  needs: ['embedded-replicas', 'previews', 'sqlean'],
  routes: EXPORT_ROUTES,
};
