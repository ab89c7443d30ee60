import type { ServedFeature } from '../../server/served-feature.ts';
import { serveDump } from './endpoint.ts';

export const dumpFeature: ServedFeature = {
  name: 'dump',
  needs: [],
  serve: () => ({ serveVolume: serveDump }),
};
