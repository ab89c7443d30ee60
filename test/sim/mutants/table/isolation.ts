/** Mutants of the rules that hold a customer to its own data, permission, limits and share. */
import type { Mutant } from '../mutant.ts';

const ISOLATION = 'test/integration/features/tenants/isolation.test.ts';
const NEXT_CUSTOMER = 'test/integration/features/tenants/next-customer.test.ts';
const SHARES = 'test/unit/compute-node/server/fair-shares.test.ts';

function mutant(
  name: string,
  rule: string,
  [tests, title]: [string, string],
  [file, find, replace]: [string, string, string],
): Mutant {
  return {
    name,
    rule,
    arena: 'tests',
    hint: { file: tests, title },
    edits: [{ file: `compute-node/${file}`, find, replace }],
  };
}

export const ISOLATION_MUTANTS: readonly Mutant[] = [
  mutant(
    'standby-gets-platform-token',
    "The platform API issues no token for Tidemark's own volumes.",
    [ISOLATION, 'hands out none'],
    ['features/turso/routes.ts', 'await requireDatabase(context);', ''],
  ),
  mutant(
    'import-follows-name',
    'An import stays with the tenant for which it began.',
    [NEXT_CUSTOMER, 'passed to another'],
    ['timelines/same-tenant.ts', 'now.volume === earlier.volume', 'true'],
  ),
  mutant(
    'reset-follows-source-name',
    'A reset copies only the tenant that had the name of its source when it began.',
    [NEXT_CUSTOMER, 'while the volume opens'],
    ['features/previews/previews.ts', 'firstSource && lookUpAgain(context.directory, firstSource)', 'null'],
  ),
  mutant(
    'import-opens-next-volume',
    'An import writes only to the volume that it has looked up.',
    [NEXT_CUSTOMER, 'changes hands'],
    ['features/import/server/load-volume.ts', 'log.volume !== named.volume', 'false'],
  ),
  mutant(
    'mask-replaces-next-customer',
    'A masked copy replaces only the tenant for which it began.',
    [NEXT_CUSTOMER, 'took a used name'],
    ['features/previews/previews.ts', 'requireSameTenant(first, found)', 'void 0'],
  ),
  mutant(
    'backtrack-follows-name',
    'A backtrack stays with the tenant for which it began.',
    [NEXT_CUSTOMER, 'not backtrack'],
    ['timelines/backtrack.ts', 'requireSameTenant(first, named);', ''],
  ),
  mutant(
    'revoked-restore-commits',
    'A row restore checks its token before it commits.',
    [ISOLATION, 'watch is late'],
    ['features/diff/restore-rows.ts', 'await beforeCommit?.();', ''],
  ),
  mutant(
    'block-spares-admin-request',
    'A block of reads stops the admin requests that are under way.',
    [ISOLATION, 'admitted export'],
    ['server/admin/blocked-routes.ts', 'watchReads(volume, stop)', 'watchReads(volume, () => {})'],
  ),
  mutant(
    'reopening-doubles-size',
    'A reopening does not let deletions grow a full volume further.',
    ['test/unit/compute-node/engine/max-size.test.ts', 'however often'],
    ['engine/worker/handle/size-limit.ts', 'this.#smallestBytes === UNSET', 'false'],
  ),
  mutant(
    'evicted-commit-looks-undone',
    'The running batch of an evicted stream has an unknown outcome if it may have committed.',
    [SHARES, 'unknown outcome'],
    ['session/session-stream.ts', 'this.#isEvicted && request.length > 0', 'false'],
  ),
  mutant(
    'stopped-script-looks-uncommitted',
    'The engine calls a stopped batch uncommitted only if it has submitted no commit.',
    ['test/integration/read-outcomes.test.ts', 'an evicted stream'],
    ['engine/batch-run.ts', '!this.#hasCommitted && this.#large === null', 'true'],
  ),
  mutant(
    'trace-shows-other-commits',
    "A trace shows no record of another client's commit.",
    ['test/unit/compute-node/log/write/writer-trace.test.ts', 'other commits in its boxcar'],
    [
      'log/write/writer.ts',
      '?.get(this.#span?.lastLsn ?? ((firstLsn + count - 1) as Lsn))',
      '?.values().next().value',
    ],
  ),
  mutant(
    'evicted-stream-is-replaced',
    'No new stream silently continues the transaction of an evicted one.',
    [SHARES, 'unknown outcome'],
    ['session/session-stream.ts', ' && !this.#isEvicted', ''],
  ),
];
