import { test } from 'vitest';
import { QUIET_CASES } from '../../../support/log/lease-cases/quiet-cases.ts';
import { LeaseRig } from '../../../support/log/lease-cases/rig.ts';

test.each(Object.entries(QUIET_CASES))('%s', async (_, run) => run(await LeaseRig.start()));
