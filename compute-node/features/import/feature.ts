/** Imports of SQLite files. */
import type { ImportFile, ImportSource } from '../../engine/api.ts';
import type { ServedFeature } from '../../server/served-feature.ts';
import { openImport } from './open-import.ts';
import { IMPORT_ROUTES } from './server/routes.ts';
import { sqliteAtLevel } from '../../engine/wasm/sqlite-builds.ts';

declare module '../../node-feature.ts' {
  interface FeatureParts {
    import: {
      /**
       * Checks a database file and converts it to Tidemark's format. The caller closes the result. Rejects with
       * NOT_A_DATABASE, CORRUPT or UNSUPPORTED.
       */
      open(file: ImportFile): Promise<ImportSource>;
    };
  }
}

declare module '../../server/admin/api.ts' {
  interface FeatureRoutes extends Readonly<typeof IMPORT_ROUTES> {}
}

export const importFeature: ServedFeature = {
  name: 'import',
  needs: ['regexp', 'sqlean', 'vectors'],
  routes: IMPORT_ROUTES,
  start({ sql: { scratch, workerUrl }, features, context }) {
    const { tempDirectory } = scratch.limits;
    features.import = {
      open: (file) =>
        openImport({ ...file, tempDirectory }, workerUrl, sqliteAtLevel(context.directory.level.inForce)),
    };
    return {};
  },
};
