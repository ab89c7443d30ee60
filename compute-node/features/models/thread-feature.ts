/** The SQL threads' side of `model_embed` and `model_complete`. */
import type { ThreadFeature } from '../../engine/worker/thread-feature.ts';
import { missingModelsAdvice } from './calls.ts';
import { ModelFunctions } from './functions.ts';
import { modelPassesOf } from './pass-host.ts';
import { refuseStoredModelCall } from './stored-calls.ts';

export const modelsThread: ThreadFeature = {
  name: 'models',
  needs: [],
  checkSchemaChange: refuseStoredModelCall,
  adviceFor: missingModelsAdvice,
  externalBatches: { defineOn: ModelFunctions.on, strategyOf: modelPassesOf },
};
