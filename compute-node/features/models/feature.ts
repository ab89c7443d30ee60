/** Lets SQL call models for embeddings and completions. */
import type { ServedFeature } from '../../server/served-feature.ts';
import { openModels } from './models.ts';

declare module '../../server/config.ts' {
  interface FeatureConfig {
    /** The declarations of the models that SQL can call: the path of a JSON file, or JSON text. */
    readonly models?: string;
  }
}

export const modelsFeature: ServedFeature = {
  name: 'models',
  needs: [],
  serve: async ({ config }) => ({
    nodeOptions: { external: await openModels(config.models, config.logger) },
  }),
};
