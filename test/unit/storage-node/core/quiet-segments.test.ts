import { test } from 'vitest';
import { QUIET_CASES } from '../../../support/log/lease-cases/quiet-cases.ts';
import { RELAY_CASES } from '../../../support/log/lease-cases/relay-cases.ts';
import { LeaseRig } from '../../../support/log/lease-cases/rig.ts';

test.each(Object.entries({ ...QUIET_CASES, ...RELAY_CASES }))('%s', async (_, run) =>
  run(await LeaseRig.start()),
);
