/** The setting that declares the models for SQL, which `compute-node` and `up` share. */
import { text } from '../../process/settings.ts';

export const MODEL_SETTINGS = {
  models: {
    key: 'models',
    placeholder: 'FILE',
    help: 'JSON file, or JSON text, that declares the models for model_embed() and model_complete()',
    parse: text(),
  },
} as const;
