/** The cases of what an issued token states. */
import assert from 'node:assert/strict';
import { boundClaimsOf, grantsOf } from '../../../../../compute-node/server/access/claims.ts';
import { TokenIssuer } from '../../../../../compute-node/server/access/token-issuer.ts';
import { parseTokenKeys } from '../../../../../compute-node/server/access/token-keys.ts';
import { Tokens } from '../../../../../compute-node/server/access/tokens.ts';
import type { Cases } from '../../global/region-cases/steps.ts';
import { ed25519, pemOf, sign } from '../../../clients/token-maker.ts';
import { outcomeOf } from './rig.ts';

const BINDING = { name: 'acme', identity: 'one', generation: 0 };
const FOR_EVER = { expiresAtMs: null };

async function issuing() {
  const keys = ed25519();
  const publicKey = parseTokenKeys(pemOf(keys))[0]!;
  const expected = { authAudience: 'db', authIssuer: 'ops' };
  const issuer = new TokenIssuer({ publicKey, sign: (claims) => sign(keys, claims) }, expected);
  const tokens = await Tokens.open(null, expected, publicKey);
  return async (...args: Parameters<TokenIssuer['issue']>) =>
    tokens.check((await issuer.issue(...args)).token);
}

export const CLAIMS: Cases = {
  async 'a token never outlives its issuer'() {
    const issue = await issuing();
    const parent = await issue(FOR_EVER, {}, { expiresInMs: 3_600_000 });
    assert.equal((await issue(parent, {}, {})).expiresAtMs, parent.expiresAtMs);
    for (const expiresInMs of [null, 3_602_000])
      assert.equal(await outcomeOf(() => issue(parent, {}, { expiresInMs })), 'FORBIDDEN');
  },

  async 'a bound token has a low role on one volume, and none where its binding is ignored'() {
    const issue = await issuing();
    const claims = boundClaimsOf(BINDING, 'write');
    assert.deepEqual(grantsOf(claims), []);
    assert.deepEqual((await issue(FOR_EVER, claims, {})).grants, [{ volumes: 'acme', role: 'write' }]);
    for (const wrong of [{ role: 'admin' }, { role: 'branch' }, { name: '*' }, { identity: null }]) {
      const bound = { tidemark_bound: { ...BINDING, role: 'read', ...wrong } };
      assert.equal(await outcomeOf(() => issue(FOR_EVER, bound, {})), 'UNAUTHORIZED');
    }
  },

  async 'the streams of a subject do not pass to the next tenant'() {
    const issue = await issuing();
    const subjectOf = async (identity: string) =>
      (await issue(FOR_EVER, boundClaimsOf({ ...BINDING, identity }, 'read'), { subject: 'app' })).subject;
    assert.equal(await subjectOf('one'), await subjectOf('one'));
    assert.notEqual(await subjectOf('one'), await subjectOf('two'));
  },
};
