/** The deadline setting that storage nodes, compute nodes and `tidemark up` share. */
import { MAX_DEADLINE_FACTOR } from '../../src/base/deadlines.ts';
import { wholeNumber } from './settings.ts';

export const DEADLINE_SETTINGS = {
  deadlineFactor: {
    key: 'deadlineFactor',
    placeholder: 'N',
    help: `wait this many times as long for other nodes, from 1 to ${MAX_DEADLINE_FACTOR}; for slow or busy machines, at the cost of slower failovers; default 1`,
    parse: wholeNumber(1, MAX_DEADLINE_FACTOR),
  },
} as const;
