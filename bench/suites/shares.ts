/** The part of the suite `tenants` in which one customer exhausts what all share. */
import type { Suite } from '../suite.ts';
import { measureShares } from '../tenants/shares.ts';

export const shares: Suite = { name: 'shares', run: measureShares };
