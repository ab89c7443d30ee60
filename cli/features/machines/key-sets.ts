/**
 * The secrets that all machines share: the CA for clients, the key that signs tokens, and the master key. A rotation adds a
 * new set, and takes it through its stages.
 *
 * Invariants
 * 1. Sets are only added, and a stage only advances. So no merge loses a key that a machine may have used.
 * 2. The machines sign and encrypt with the latest set that is `used`, and accept every set that is not `retired`.
 * 3. A retired set has no keys.
 */
import { generateKeyPairSync, randomBytes } from 'node:crypto';
import { newKeyText } from '../../../src/adapters/encryption/master-keys.ts';
import type { KeyPair } from '../../../src/adapters/tls/certificates.ts';
import { issueCa } from '../../../src/adapters/tls/issue.ts';
import { compare } from './roster.ts';

/** A CA outlives its cluster, so that neither an invitation's pin nor an application's ever expires. */
const AUTHORITY_LIFETIME_MS = 50 * 365 * 86_400_000;
const STAGES = ['accepted', 'used', 'retired'] as const;

export interface Keys {
  readonly authority: KeyPair;
  /** A private key in PEM. */
  readonly tokenKey: string;
  /** The newest comes first. Only a recovered cluster has several. */
  readonly masterKeys: readonly string[];
}

interface KeySetName {
  readonly id: string;
  readonly generation: number;
}

export type LiveKeySet = KeySetName & { readonly stage: 'accepted' | 'used'; readonly keys: Keys };
export type KeySet = LiveKeySet | (KeySetName & { readonly stage: 'retired' });

export function newAuthority(): KeyPair {
  return issueCa(Date.now() + AUTHORITY_LIFETIME_MS);
}

/** Creates the keys that `inherited` lacks. */
export function newKeySet(
  generation: number,
  stage: LiveKeySet['stage'],
  inherited: Partial<Keys> = {},
): LiveKeySet {
  const { privateKey } = generateKeyPairSync('ed25519');
  const keys: Keys = {
    authority: newAuthority(),
    tokenKey: String(privateKey.export({ type: 'pkcs8', format: 'pem' })),
    masterKeys: [newKeyText()],
    ...inherited,
  };
  return { id: randomBytes(4).toString('hex'), generation, stage, keys };
}

/** Returns the sets with the latest first. */
export function mergeKeySets(ours: readonly KeySet[], theirs: readonly KeySet[]): readonly KeySet[] {
  const byId = new Map<string, KeySet>();
  for (const set of [...ours, ...theirs]) {
    const known = byId.get(set.id);
    if (known === undefined || STAGES.indexOf(known.stage) < STAGES.indexOf(set.stage)) byId.set(set.id, set);
  }
  return [...byId.values()].sort((a, b) => b.generation - a.generation || compare(b.id, a.id));
}

/** Returns the sets that are not retired, with the latest first. */
export function liveSets(sets: readonly KeySet[]): readonly LiveKeySet[] {
  return sets.filter((set) => set.stage !== 'retired');
}

/** Returns the keys that the machines accept, beginning with those that they use. */
export function acceptedKeys(sets: readonly KeySet[]): readonly [Keys, ...Keys[]] {
  const live = liveSets(sets);
  const used = live.find(({ stage }) => stage === 'used') as LiveKeySet;
  return [used.keys, ...live.filter((set) => set !== used).map(({ keys }) => keys)];
}

export function stampOf(sets: readonly KeySet[]): string {
  return sets.map(({ id, stage }) => `${id}:${stage}`).join();
}
