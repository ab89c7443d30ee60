/** Records what becomes of the rows that a commit changes, while its volume has a deployment. */
import type { ThreadFeature } from '../../engine/worker/thread-feature.ts';
import { FateRecorder } from './fate-recorder.ts';

export const fates: ThreadFeature = {
  name: 'fates',
  needs: [],
  recordFates: (handle, isWanted) => new FateRecorder(handle, isWanted),
};
