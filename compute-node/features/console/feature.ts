/** Serves the web console, whose source is in the top folder `console/`. */
import type { ServedFeature } from '../../server/served-feature.ts';
import { Console } from './console.ts';

export const consoleFeature: ServedFeature = {
  name: 'console',
  needs: [
    'backup',
    'changes',
    'deploy',
    'diff',
    'export',
    'global',
    'import',
    'insights',
    'models',
    'previews',
    'vectors',
  ],
  serve: () => new Console(),
};
