/** SQLean's functions. */
import type { ThreadFeature } from '../../engine/worker/thread-feature.ts';
import { skipDropOfSeries } from './drop-series.ts';
import { enableSqlean, missingSqleanAdvice } from './extension.ts';

export const sqlean: ThreadFeature = {
  name: 'sqlean',
  needs: [],
  enable: enableSqlean,
  prepareRefused: skipDropOfSeries,
  adviceFor: missingSqleanAdvice,
};
