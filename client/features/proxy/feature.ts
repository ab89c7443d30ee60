/** The proxy of `tidemark proxy`. It adds nothing to `open()`. */
import type { ClientFeature } from '../../feature.ts';

export const proxyFeature: ClientFeature = {
  name: 'proxy',
  needs: ['embedded-replicas'],
};
