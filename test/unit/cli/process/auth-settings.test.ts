import { expect, it } from 'vitest';
import { AUTH_SETTINGS, authVariables, checkAuthSettings } from '../../../../cli/process/auth-settings.ts';
import { resolveSharedSettings } from '../../../../cli/process/settings.ts';

it('passes flags and variables to the compute nodes, and flags take precedence', () => {
  const env = { TIDEMARK_AUTH_TOKEN: 'old', TIDEMARK_AUTH_ISSUER: 'ops' };
  const settings = resolveSharedSettings(AUTH_SETTINGS, { authToken: 'new', authAudience: 'db' }, env);
  expect(authVariables(settings)).toEqual({
    TIDEMARK_AUTH_TOKEN: 'new',
    TIDEMARK_AUTH_KEYS: '',
    TIDEMARK_AUTH_AUDIENCE: 'db',
    TIDEMARK_AUTH_ISSUER: 'ops',
    TIDEMARK_TOKEN_SIGNING_KEY: '',
  });
});

it('refuses a key set without an audience, and an audience without keys', async () => {
  const authKeys = 'https://login.example/jwks.json';
  await expect(checkAuthSettings({ authKeys, authIssuer: 'ops' })).rejects.toThrow('needs --auth-audience');
  expect(await checkAuthSettings({ authKeys, authAudience: 'db' })).toContain('--auth-issuer');
  expect(await checkAuthSettings({ authKeys, authAudience: 'db', authIssuer: 'ops' })).toBeNull();
  await expect(checkAuthSettings({ authAudience: 'db' })).rejects.toMatchObject({ code: 'BAD_REQUEST' });
});
