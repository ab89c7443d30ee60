/** Mutants of tenants and their cache. */
import { inCase, type Mutant } from '../mutant.ts';

const TENANT_CASES = 'test/support/log/lease-cases/tenant-cases.ts';
const CACHE = 'compute-node/cluster/io/tenants/tenant-cache.ts';
const REGISTERS = 'compute-node/cluster/io/listing/cached-registers.ts';
const HEARTBEATS = 'compute-node/cluster/io/heartbeats.ts';
const NAMES = 'compute-node/cluster/io/name-moves.ts';

export const TENANT_MUTANTS: readonly Mutant[] = [
  {
    name: 'tenant-change-is-no-news',
    rule: 'A heartbeat reply with a newer change of a name confirms nothing.',
    ...inCase(TENANT_CASES, 'learns every change'),
    edits: [{ file: CACHE, find: ' && stamp.change >= names.lastChange', replace: '' }],
  },
  {
    name: 'tombstone-has-a-tenant',
    rule: 'A released name has no tenant.',
    ...inCase(TENANT_CASES, 'learns every change'),
    edits: [
      {
        file: 'compute-node/cluster/io/listing/name-table.ts',
        find: 'namedIn(decodeName(bytes))',
        replace: 'decodeName(bytes) as NamedVolume',
      },
    ],
  },
  {
    name: 'tenants-need-an-open-volume',
    rule: 'A node that checks tenants sends heartbeats even without open volumes.',
    ...inCase(TENANT_CASES, 'without open volumes'),
    edits: [{ file: HEARTBEATS, find: 'this.observer?.needsHeartbeat() === true', replace: 'false' }],
  },
  {
    name: 'tenants-confirmed-by-two',
    rule: 'Four storage nodes must confirm the cache of tenants.',
    ...inCase(TENANT_CASES, 'missed a change'),
    edits: [{ file: CACHE, find: 'newestFirst[WRITE_QUORUM - 1]', replace: 'newestFirst[1]' }],
  },
  {
    name: 'unproven-copy-confirms-tenants',
    rule: 'A storage node that holds more than is proven confirms nothing.',
    ...inCase(TENANT_CASES, 'half accepted'),
    edits: [{ file: REGISTERS, find: '!this.#mirror.holdsUnproven(node)', replace: 'true' }],
  },
  {
    name: 'late-lookup-rewinds-tenant',
    rule: 'A cached tenant is never replaced by an older value.',
    ...inCase(TENANT_CASES, 'late lookup'),
    edits: [{ file: REGISTERS, find: '!this.#isNews(key, content)', replace: 'false' }],
  },
  {
    name: 'tenant-moves-with-volume',
    rule: 'A reset, a switch and a rollback keep the tenant of the name.',
    ...inCase(TENANT_CASES, 'stays with a name'),
    edits: [{ file: NAMES, find: 'tenant: tenantToKeep(current), ', replace: '' }],
  },
  {
    name: 'reservation-inherits-tenant',
    rule: 'A reserved name has no trace of its dropped tenant.',
    ...inCase(TENANT_CASES, 'name is reserved'),
    edits: [{ file: NAMES, find: 'tenant: undefined, ', replace: '' }],
  },
  {
    name: 'protection-checked-only-before',
    rule: 'The write that releases a name checks its protection.',
    ...inCase(TENANT_CASES, 'protection stops'),
    edits: [{ file: NAMES, find: ' && !isProtected(current)', replace: '' }],
  },
];
