/** Imports the built package, as users do. `npm run build` creates it, and `npm test` builds first. */
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

const DIST = fileURLToPath(new URL('../../../dist', import.meta.url));

export function builtPackage(dist = DIST): Promise<typeof import('../../../client/open.ts')> {
  return import(join(dist, 'client/open.js'));
}
