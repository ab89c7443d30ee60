/** Settings that decide which tokens a compute node accepts. `tidemark up` passes them to its compute nodes. */
import {
  keySetWarning,
  requireAudience,
  requireKeysForClaims,
} from '../../compute-node/server/access/expected-claims.ts';
import { isKeySet } from '../../compute-node/server/access/key-source.ts';
import { readSigningKey } from '../../compute-node/server/access/signing-key.ts';
import { type Settings, text, variableOf } from './settings.ts';

export const AUTH_SETTINGS = {
  authToken: {
    key: 'authToken',
    placeholder: 'TOKEN',
    help: 'administrator token; clients must send this token or a signed one',
    parse: text(),
  },
  authKeys: {
    key: 'authKeys',
    placeholder: 'FILE|URL',
    help: 'public keys that verify signed tokens, as PEM or a JSON Web Key Set; reloaded when they change',
    parse: text(),
  },
  authAudience: {
    key: 'authAudience',
    placeholder: 'NAME',
    help: 'accept only signed tokens whose "aud" claim includes this name',
    parse: text(),
  },
  authIssuer: {
    key: 'authIssuer',
    placeholder: 'NAME',
    help: 'accept only signed tokens whose "iss" claim is exactly this name',
    parse: text(),
  },
  tokenSigningKey: {
    key: 'tokenSigningKey',
    placeholder: 'FILE',
    help: 'private key with which the node issues tokens, including those that can be revoked; it also verifies them',
    parse: text(),
  },
} as const;

export function authVariables(settings: Settings<typeof AUTH_SETTINGS>): Readonly<Record<string, string>> {
  return Object.fromEntries(
    Object.values(AUTH_SETTINGS).map((each) => [variableOf(each), settings[each.key] ?? '']),
  );
}

/** Resolves with the warning that the compute nodes will log, or null. Rejects BAD_REQUEST. */
export async function checkAuthSettings(settings: Settings<typeof AUTH_SETTINGS>): Promise<string | null> {
  requireKeysForClaims(settings);
  if (settings.tokenSigningKey) await readSigningKey(settings.tokenSigningKey, '--token-signing-key');
  if (!settings.authKeys || !(await isKeySet(settings.authKeys))) return null;
  requireAudience(settings);
  return keySetWarning(settings);
}
