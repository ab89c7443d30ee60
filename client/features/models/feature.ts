/** The option `models` of `open()`. */
import { silentLogger } from '../../../src/adapters/logger.ts';
import type { ClientFeature } from '../../feature.ts';

export const modelsFeature: ClientFeature = {
  name: 'models',
  needs: [],
  options: ['models'],
  nodeOptions: async ({ config: { models, logger } }) => {
    // Most programs declare no models, so they do not load that code.
    if (models === undefined) return {};
    const { openModels } = await import('../../../compute-node/features/models/models.ts');
    return { external: await openModels(models, logger ?? silentLogger) };
  },
};
