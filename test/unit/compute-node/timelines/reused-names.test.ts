import { it } from 'vitest';
import { withCluster } from '../../../sim/clones/cluster.ts';
import { NAME_CASES } from '../../../sim/names/cases.ts';

it.each(Object.entries(NAME_CASES))('%s', (_title, run) => withCluster(run));
