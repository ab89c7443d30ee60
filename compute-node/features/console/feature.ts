/** Serves the web console, whose source is in the top folder `console/`. */
import type { ServedFeature } from '../../server/served-feature.ts';
import { Console } from './console.ts';

export const consoleFeature: ServedFeature = {
  name: 'console',
  needs: [],
  serve: () => new Console(),
};
