/** Tests tenants and their cache in virtual time. */
import { it } from 'vitest';
import { LeaseRig } from '../../../../support/log/lease-cases/rig.ts';
import { TENANT_CASES } from '../../../../support/log/lease-cases/tenant-cases.ts';

it.each(Object.entries(TENANT_CASES))('%s', async (_, run) => run(await LeaseRig.start()));
