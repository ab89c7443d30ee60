/** What the features add to the package's exports. It loads before the version of Node.js has been checked. */
export type * from './backup/types.ts';
export type * from './changes/types.ts';
export * from './migrate/migrate.ts';
export type * from './models/types.ts';
