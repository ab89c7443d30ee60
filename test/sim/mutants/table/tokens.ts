/** Mutants of the rules of bound tokens. */
import { inCase, type Mutant } from '../mutant.ts';

const TOKEN_CASES = 'test/support/features/tenants/token-cases/cases.ts';

function mutant(
  name: string,
  rule: string,
  title: string,
  [file, find, replace]: [string, string, string],
): Mutant {
  const edits = [{ file: `compute-node/${file}`, find, replace }];
  return { name: `token-${name}`, rule, ...inCase(TOKEN_CASES, title), edits };
}

export const TOKEN_MUTANTS: readonly Mutant[] = [
  mutant('outlives-issuer', 'A token expires no later than that of its issuer.', 'never outlives', [
    'server/access/token-issuer.ts',
    'exp > latest',
    'false',
  ]),
  mutant('gains-tolerance', 'An issued token does not inherit the tolerance for clocks.', 'never outlives', [
    'server/access/token-issuer.ts',
    ' - CLOCK_TOLERANCE_S',
    '',
  ]),
  mutant('opens-older-release', 'A bound token grants nothing where its binding is ignored.', 'a low role', [
    'server/access/claims.ts',
    'p: {}, ',
    '',
  ]),
  mutant('administers', 'A bound token has at most the role schema.', 'a low role', [
    'server/access/claims.ts',
    ' || !isBoundRole(role)',
    '',
  ]),
  mutant(
    'subject-without-binding',
    'Only a token with the same binding continues a stream.',
    'streams of a subject',
    ['server/access/tokens.ts', '?? bound ?? grants', '?? grants'],
  ),
  mutant('trusts-stale-cache', 'Only a fresh cache admits a token.', 'returns only when', [
    'rights/tokens/token-checks.ts',
    'directory.tenants.isFresh() && ',
    '',
  ]),
  mutant(
    'joins-earlier-read',
    'A read that began before a check does not admit its token.',
    'a shared read',
    ['rights/tokens/token-checks.ts', 'if (running.has(key))', 'if (false)'],
  ),
  mutant('ignores-generation', 'A token needs the current generation.', 'returns only when', [
    'rights/tokens/token-checks.ts',
    ' && tokens.generation === binding.generation',
    '',
  ]),
  mutant('revocation-returns-early', 'A revocation waits for the tenant term.', 'returns only when', [
    'rights/tokens/bound-tokens.ts',
    'await pause(',
    'void pause(',
  ]),
  mutant('ignores-identity', "A token needs the tenant's identity.", 'another identity', [
    'rights/tokens/token-checks.ts',
    'tokens?.identity === binding.identity',
    'tokens !== null',
  ]),
  mutant(
    'trusts-overtaken-read',
    'A read does not count once the next tenant is known.',
    'next tenant has overtaken',
    ['rights/tokens/token-checks.ts', 'stored !== null &&', 'false &&'],
  ),
  mutant('watch-outlasts-cut', 'A watch ends if its token cannot be confirmed.', 'cut off', [
    'rights/tokens/token-watches.ts',
    'ticks > 1',
    'true',
  ]),
  mutant('rows-unchecked', 'Rows are sent only while the token is confirmed.', 'no row is sent', [
    'rights/guarded-connection.ts',
    "event.kind === 'rows'",
    'false',
  ]),
  mutant('stall-ends-watch', 'A node that has stalled gets time to check again.', 'has stalled', [
    'rights/tokens/token-watches.ts',
    '> 2 * TICK_MS',
    '< 0',
  ]),
  mutant('watch-outlasts-drop', 'A lookup of the next tenant ends the watches at once.', 'a lookup that', [
    'rights/tokens/token-watches.ts',
    'tenant?.id !== watch.tenant',
    'false',
  ]),
  mutant('watch-outlasts-revocation', 'A revocation ends the watches at once.', 'idle connection', [
    'rights/tokens/token-watches.ts',
    'this.#checks.isRevoked(watch.binding)',
    'false',
  ]),
  mutant('batch-unchecked', 'Every batch checks the token.', 'a batch after', [
    'rights/guarded-connection.ts',
    'this.#token?.tokens.check(this.#token.binding)',
    'null',
  ]),
  mutant('opens-next-volume', 'A connection checks the tenant of the open volume.', 'previous tenant', [
    'volumes/routing/locator.ts',
    'getFor(name, tenant)',
    'getFor(name, undefined)',
  ]),
  mutant(
    'forwarded-unchecked',
    'The primary checks the tenant of a forwarded connection.',
    'previous tenant',
    ['peers/served-link.ts', '(log, destination)', '(log, { volumeId: destination.volumeId })'],
  ),
  mutant('reads-old-replica', "A read replica must be of the tenant's volume.", 'a replica of', [
    'volumes/routing/locator.ts',
    ' && isOfTenant(named, tenant)',
    '',
  ]),
  mutant('exports-old-volume', "An export must be of the tenant's volume.", 'missed its drop', [
    'features/export/routes.ts',
    'node.volume(name, tenant)',
    'node.volume(name)',
  ]),
  mutant('old-volume-stays-open', 'A primary closes a volume that has lost its name.', 'missed its drop', [
    'volumes/open.ts',
    'named?.volume === log.volume',
    'true',
  ]),
  mutant('rollback-revives', "A switch ends the tokens of the standby's name.", 'its name back', [
    'cluster/io/name-moves.ts',
    '...withoutTokens(current)',
    '...current',
  ]),
  mutant('secondary-decides', 'A secondary region asks the primary region.', 'without contact', [
    'features/global/tenant/tokens-in-force.ts',
    'isWritable(report.phase)',
    'true',
  ]),
  mutant('lease-never-ends', "The primary region's response counts for one term.", 'without contact', [
    'rights/tokens/token-checks.ts',
    'ageMs < TENANT_TERM_MS && ',
    '',
  ]),
  mutant('survives-promotion', 'A promotion takes a new token identity.', 'without contact', [
    'features/global/steps.ts',
    'await link.tenant.withNewIdentity(',
    'await ((work) => work())(',
  ]),
  mutant('survives-detach', 'A detached copy takes a new token identity.', 'a detach ends', [
    'features/global/detach.ts',
    'keepsTokens ?',
    'true ?',
  ]),
  mutant(
    'shared-without-mark',
    'Tokens are marked as global before a view carries them.',
    'a switchover keeps',
    ['features/global/link/tenant.ts', '= isMarked', '= true'],
  ),
  mutant(
    'switchover-loses-revocation',
    'A secondary region stores every change of the tenant.',
    'a switchover keeps',
    ['features/global/steps.ts', '!link.tenant.has(view.tenant)', 'true'],
  ),
  mutant('changed-in-secondary', 'Only the primary region changes tokens.', 'a switchover keeps', [
    'features/global/tenant/change.ts',
    '!isWritable(before.phase)',
    'false',
  ]),
  mutant(
    'change-ignores-switchover',
    'A change counts only if the region is still writable.',
    'switchover has overtaken',
    ['features/global/tenant/change.ts', 'after === null ||', 'true ||'],
  ),
  mutant('sets-next-volume', 'A change of settings checks the tenant.', 'a late request', [
    'timelines/settings.ts',
    '!isOfTenant(found, tenant)',
    'false',
  ]),
  mutant('restores-next-volume', 'A restore of rows checks the tenant.', 'a late request', [
    'features/diff/restore-rows.ts',
    'request.tenant',
    'undefined',
  ]),
  mutant('generation-falls', 'A late view does not lower the generation.', 'an older state', [
    'features/global/link/tenant.ts',
    'generation, reached)',
    'generation)',
  ]),
  mutant('stalled-store-revives', 'A stalled process does not undo a new identity.', 'an older state', [
    'features/global/link/tenant.ts',
    'isDeepStrictEqual(tenant, before)',
    'true',
  ]),
  mutant('survives-stalled-detach', 'A detach checks its new identity again.', 'a stalled detach', [
    'features/global/link/tenant.ts',
    'tenant.tokens?.identity === tokens.identity',
    'true',
  ]),
  mutant('survives-void-offer', 'An offer to a detached region ends the tokens.', 'target of an offer', [
    'features/global/steps.ts',
    'isRefused ?',
    'true ?',
  ]),
  mutant('survives-frozen-detach', 'Only a writable region keeps its tokens.', 'target of an offer', [
    'features/global/detach.ts',
    'isWritable(planned.phase) && ',
    '',
  ]),
];
