/** The setting that declares the models for SQL, which `compute-node` and `up` share. */
import { text } from '../../process/settings.ts';
import type { FeatureSettings } from '../../process/feature-settings.ts';
import type { UpPart } from '../../commands/up-part.ts';

export const MODEL_SETTINGS = {
  models: {
    key: 'models',
    placeholder: 'FILE',
    help: 'JSON file, or JSON text, that declares the models for model_embed() and model_complete()',
    parse: text(),
  },
} as const;

export const NODE_SETTINGS: FeatureSettings = { before: 'encryptionKeyFile', definitions: MODEL_SETTINGS };

export const UP_PART: UpPart<typeof MODEL_SETTINGS> = {
  before: 'region',
  definitions: MODEL_SETTINGS,
  variables: async ({ models = '' }) => {
    // Report a wrong declaration before any node starts.
    if (models !== '')
      await (await import('../../../compute-node/features/models/declarations.ts')).loadDeclarations(models);
    return { TIDEMARK_MODELS: models };
  },
};
