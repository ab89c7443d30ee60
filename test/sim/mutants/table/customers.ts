/** Mutants of the rules that keep a customer to their own present, and a bill complete. */
import type { Mutant } from '../mutant.ts';

const GROUPS = ['compute-node/rights/tokens/groups.ts', 'compute-node/rights/groups'];
const PAST = ['compute-node/server/access/require.ts', 'compute-node/server/access/history'];
const ROUTES = ['compute-node/server/admin/blocked-routes.ts', 'compute-node/server/access/history'];
const COMMAND = ['cli/commands/token.ts', 'cli/commands/token'];
const BINDING = ['cli/features/tenants/token.ts', 'cli/commands/token'];
const BILL = ['compute-node/features/tenants/usage/routes.ts', 'compute-node/features/tenants/usage/routes'];
const ROWS = ['compute-node/engine/wasm/sqlite-builds.ts', 'compute-node/engine/rows-read'];

function mutant(
  name: string,
  rule: string,
  [file = '', test]: string[],
  title: string,
  find: string,
  replace: string,
): Mutant {
  const hint = { file: `test/unit/${test}.test.ts`, title };
  return { name: `customer-${name}`, rule, arena: 'tests', hint, edits: [{ file, find, replace }] };
}

export const CUSTOMER_MUTANTS: readonly Mutant[] = [
  mutant(
    'group-opens-all',
    "A group's token opens only its members.",
    GROUPS,
    'opens no volume',
    'tenant?.group === group',
    'tenant != null',
  ),
  mutant(
    'group-keeps-key',
    "A revocation replaces the group's key.",
    GROUPS,
    'with a revocation',
    '() => true',
    '() => false',
  ),
  mutant(
    'group-keeps-bindings',
    "A revocation ends the members' bindings.",
    GROUPS,
    'with a revocation',
    'new Set(withTokens)',
    'new Set()',
  ),
  mutant(
    'leaver-keeps-bindings',
    'Leaving a group ends the bindings.',
    GROUPS,
    'leaves its group',
    '(revoked ?? tenant)',
    'tenant',
  ),
  mutant(
    'opens-past',
    'A point in time needs the right to the past.',
    PAST,
    'opens a point',
    'pointInTime !== null',
    'false',
  ),
  mutant(
    'lists-past',
    'A route that is not listed needs the right to the past.',
    ROUTES,
    'serves log',
    'present === undefined',
    'false',
  ),
  mutant(
    'streams-past',
    'A stream from the past needs the right.',
    ROUTES,
    'serves changes',
    'search.has(present.unless)',
    'false',
  ),
  mutant(
    'token-unbound',
    'A token for one volume is bound.',
    BINDING,
    'signs',
    'flags.unbound === true',
    'true',
  ),
  mutant(
    'token-for-all',
    'A token for all volumes must be asked for.',
    COMMAND,
    'refuses',
    "role === 'admin' ?",
    'true ?',
  ),
  mutant(
    'bill-omits-dropped',
    'A bill without dropped volumes fails.',
    BILL,
    'incomplete bill',
    'page.omittedTenants > 0',
    'false',
  ),
  mutant(
    'bill-omits-node',
    "A bill without a node's counts fails.",
    BILL,
    'incomplete bill',
    'report.isComplete ||',
    'true ||',
  ),
  mutant(
    'lookups-uncounted',
    'Lookups and virtual tables count as read.',
    ROWS,
    'each time',
    "rowCounters({ afterRangeTest: '0d500c53', beforeVirtualNext: '0d8001' })",
    '[]',
  ),
];
