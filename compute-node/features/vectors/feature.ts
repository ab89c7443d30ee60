/** libSQL's vector functions and indexes. */
import type { ThreadFeature } from '../../engine/worker/thread-feature.ts';
import { runVectorChange, skipFillingOfGraph } from './dialect.ts';
import { enableVectors } from './extension.ts';

export const vectors: ThreadFeature = {
  name: 'vectors',
  needs: [],
  enable: enableVectors,
  prepareRefused: skipFillingOfGraph,
  runSchemaChange: runVectorChange,
};
