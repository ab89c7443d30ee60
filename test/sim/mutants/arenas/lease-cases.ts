/** Runs the fixed case of standing leases, quiet segments or tenants (test/support/log/lease-cases) whose title contains the hint's `title`. */
import { LEASE_CASES } from '../../../support/log/lease-cases/cases.ts';
import { QUIET_CASES } from '../../../support/log/lease-cases/quiet-cases.ts';
import { LeaseRig } from '../../../support/log/lease-cases/rig.ts';
import { TENANT_CASES } from '../../../support/log/lease-cases/tenant-cases.ts';
import { type Arena, caseTitled, fixedCase } from './arena.ts';

export function leaseCases({ title }: Readonly<Record<string, unknown>>): Arena {
  const run = caseTitled({ ...LEASE_CASES, ...QUIET_CASES, ...TENANT_CASES }, title);
  return fixedCase(() => LeaseRig.start().then(run));
}
