/** The setting that declares the models for SQL. */
import type { CommandFeature } from '../../commands/feature.ts';

export const modelsFeature: CommandFeature = {
  name: 'models',
  needs: [],
  nodeSettings: async () => (await import('./model-settings.ts')).NODE_SETTINGS,
  up: async () => (await import('./model-settings.ts')).UP_PART,
};
