/** Tests what the comparison of compute nodes finds, and when a node leaves its clients to another. */
import { describe, expect, it } from 'vitest';
import { findingsOf } from '../../../../compute-node/monitoring/doctor/compare.ts';
import type { TokenFacts, TokenKeyFacts } from '../../../../src/access/token-facts.ts';
import type {
  BackupFacts,
  ComputeFacts,
  TlsFacts,
} from '../../../../compute-node/monitoring/doctor/findings.ts';
import { betterPeer, tokenKeysOf } from '../../../../compute-node/monitoring/doctor/token-findings.ts';
import { DAY_MS } from '../../../../src/backup/limits.ts';

const NOW_MS = 1_000 * DAY_MS;
const USE = { lastAtMs: NOW_MS, lastClient: 'app', untilMs: NOW_MS + DAY_MS };

const key = (fingerprint: string, more: Partial<TokenKeyFacts> = {}): TokenKeyFacts => ({
  fingerprint,
  isSuperseded: false,
  isFetched: false,
  use: null,
  ...more,
});
const certificate = (lifetimeDays: number, leftDays: number) => ({
  subject: 'CN=node',
  fromMs: NOW_MS + (leftDays - lifetimeDays) * DAY_MS,
  untilMs: NOW_MS + leftDays * DAY_MS,
});

interface Changes extends Partial<Pick<ComputeFacts, 'version' | 'isServing'>> {
  readonly tokens?: Partial<TokenFacts>;
  readonly tls?: Partial<TlsFacts>;
  readonly backup?: Partial<BackupFacts>;
}

function node(computeId: string, { tokens, tls, backup, ...rest }: Changes = {}) {
  const claims = { audience: 'db', issuer: 'ops' };
  return {
    computeId,
    version: '1',
    isServing: true,
    ...rest,
    tokens: {
      administratorToken: null,
      keys: [key('k1')],
      keySetUrl: null,
      signingKey: 'k1',
      ...claims,
      ...tokens,
    },
    tls: { trustedCas: ['ca1', 'ca2'], firstToExpire: certificate(365, 100), ...tls },
    backup: { url: '/mnt/b', masterKey: 'm1', failure: null, seesProbe: true, ...backup },
  } satisfies ComputeFacts;
}

it.each<[Changes, string, RegExp]>([
  [{ tokens: { keys: [key('k2'), key('k1')] } }, 'token-keys', /\(a and c: k1; b: k1 \+ k2\)/],
  [{ tokens: { signingKey: null } }, 'signing-key', /b: none/],
  [
    { tokens: { keys: [key('k1', { isSuperseded: true })] } },
    'signing-key',
    /nodes a, b and c has been superseded/,
  ],
  [{ tokens: { issuer: '' } }, 'token-claims', /b: audience db, any issuer/],
  [{ tokens: { administratorToken: 't' } }, 'administrator-token', /a and c: none; b: t/],
  [{ backup: { masterKey: 'm2' } }, 'master-key', /b: m2/],
  [{ backup: { seesProbe: false } }, 'unshared-store', /node b cannot see what a writes to \/mnt\/b/],
  [
    { backup: { failure: { message: 'it is full', nextStep: null } } },
    'backup-store',
    /b cannot use the backup store: it is full/,
  ],
  [{ tls: { trustedCas: ['ca1'] } }, 'trusted-cas', /b: ca1\)/],
  [
    { tls: { firstToExpire: certificate(365, 29) } },
    'certificate-expiry',
    /node b, CN=node, expires on 1972-10-26/,
  ],
  [{ tls: { firstToExpire: certificate(365, -1) } }, 'certificate-expiry', /expired on/],
  [{ version: '2' }, 'version', /a and c: 1; b: 2/],
])('finds a node with %j', (changes, kind, problem) => {
  expect(findingsOf([node('a'), node('b', changes), node('c')], NOW_MS)).toEqual([
    { kind, problem: expect.stringMatching(problem), remedy: expect.stringMatching(/\.$/) },
  ]);
});

it('finds nothing in what differs without harm', () => {
  const fetched = (...keys: string[]): Changes['tokens'] => ({
    keySetUrl: 'u',
    keys: [key('k1'), ...keys.map((each) => key(each, { isFetched: true }))],
  });
  const nodes = [
    node('a', { tokens: fetched('p1'), tls: { firstToExpire: certificate(7, 3) } }),
    node('b', {
      tokens: fetched('p1', 'p2'),
      tls: { trustedCas: ['ca2', 'ca1'] },
      backup: { seesProbe: null },
    }),
    { ...node('a program'), tokens: null },
  ];
  expect(findingsOf(nodes, NOW_MS)).toEqual([]);
});

it('joins the use of a key over all nodes', () => {
  const uses = [USE, null, { lastAtMs: 1, lastClient: 'cron', untilMs: null }];
  const nodes = uses.map((use, i) => node(`n${i}`, { tokens: { keys: [key('k1', { use })] } }));
  expect(tokenKeysOf(nodes)).toEqual([
    { fingerprint: 'k1', isSuperseded: false, isSigning: true, use: { ...USE, untilMs: null } },
  ]);
});

describe('a node leaves its clients to a peer', () => {
  const used = { keys: [key('k2', { use: USE })] };
  it.each<[string, boolean, Changes['tokens'], Changes]>([
    ['whose other key is in use', true, {}, { tokens: used }],
    ['that accepts another audience', true, { keys: [key('k2')], audience: 'typo' }, { tokens: used }],
    ['that has accepted no token', false, {}, { tokens: { keys: [key('k2')] } }],
    ['that is not serving', false, {}, { tokens: used, isServing: false }],
    ['while its own key is in use', false, { keys: [key('k1', { use: USE })] }, { tokens: used }],
    ['that only has one more key', false, {}, { tokens: { keys: [key('k1'), ...used.keys] } }],
  ])('%s: %s', (_, leaves, own, peer) => {
    expect(betterPeer(node('a', { tokens: own }).tokens, [node('b', peer)]) !== undefined).toBe(leaves);
  });
});
