import { expect, it } from 'vitest';
import { refuseMistypedVariables, VARIABLES } from '../../../../src/base/variables.ts';

it.each([
  ['TIDEMARK_AUTH_TOKN', 'AUTH_TOKEN'],
  ['TIDEMARK_AUTHTOKEN', 'AUTH_TOKEN'],
  ['TIDEMARK_AUHT_TOKNE', 'AUTH_TOKEN'],
  ['TIDEMARC_AUTH_TOKEN', 'AUTH_TOKEN'],
  ['tidemark_auth_token', 'AUTH_TOKEN'],
  ['TIDEMARK_AUTH_TOKEN_FILE', 'AUTH_TOKEN'],
  ['TIDEMARK_AUTH_KEY', 'AUTH_KEYS'],
  ['TIDEMARK_BACKUPS', 'BACKUP'],
  ['TIDEMARK_BACKUP_URL', 'BACKUP'],
  ['TIDEMARK_BACKUP_DAY', 'BACKUP_DAYS'],
  ['TIDEMARK_ENCRYPTION_KEY_PATH', 'ENCRYPTION_KEY_FILE'],
])('refuses %s, unless the real variable is set', (name, meant) => {
  expect(() => refuseMistypedVariables({ [name]: 'x' })).toThrow(`but TIDEMARK_${meant} is`);
  refuseMistypedVariables({ [name]: 'x', [`TIDEMARK_${meant}`]: 'x' });
});

it("accepts the real variables, and those of Compose, Kubernetes and the user's own", () => {
  const others =
    'VERSION PUBLISHED_PORT EU_PORT TLS_HOSTS SERVICE_HOST PORT_8080_TCP HOME DIR DB TOKEN VOLUME';
  for (const name of [...VARIABLES, ...others.split(' ').map((each) => `TIDEMARK_${each}`), 'AUTH_TOKEN'])
    expect(() => refuseMistypedVariables({ [name]: 'x' }), name).not.toThrow();
});
