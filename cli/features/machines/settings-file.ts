/**
 * A machine's settings.env, which has the variables of its nodes. `init` writes it from its flags and environment, a new machine
 * gets a copy of its inviter's, and the operator may edit it.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { parseEnv } from 'node:util';
import { readWholeText } from '../../../client/text/text-file.ts';
import { badRequest } from '../../../src/base/errors.ts';
import { refuseMistypedVariables, VARIABLES } from '../../../src/base/variables.ts';
import { writeSecret } from './directory.ts';

export type Variables = Readonly<Record<string, string>>;
type Environment = Readonly<Record<string, string | undefined>>;

const HEADING =
  "# The settings of this machine's nodes, as listed by `tidemark compute-node --help` and `storage-node --help`.\n" +
  '# After a change, run `tidemark restart --rolling`.\n';

const tidemark = (names: string): readonly string[] => names.split(/\s+/).map((name) => `TIDEMARK_${name}`);
/** The machine decides these itself. */
const OWN =
  tidemark(`ADVERTISE ADVERTISE_URL AZ CLUSTER_CA CLUSTER_NAME COMPUTE_ID CONFIG DATA DATA_DIR HOST INSECURE
  JOIN LISTEN MACHINE_AGENT NODE_ID NODES OVERRIDE_PROTECTION PORT TLS_CERT TLS_KEY TOKEN_SIGNING_KEY`);
/** A shell has these for other purposes. A client's token would become the administrator's. */
const NOT_INHERITED = [...OWN, ...tidemark('ALLOW_PLAIN AUTH_TOKEN HISTORY TLS_CA TOKEN_KEY URL')];
const STORE_PLACE = ['AWS_REGION', 'AWS_DEFAULT_REGION', 'AWS_ENDPOINT_URL', 'AWS_ENDPOINT_URL_S3'];
const STORE_CREDENTIALS = ['AWS_ACCESS_KEY_ID', 'AWS_SECRET_ACCESS_KEY'];

export function settingsPath(directory: string): string {
  return join(directory, 'settings.env');
}

/** Returns the variables that a new machine keeps. Credentials with a session token would soon expire. */
export function variablesToKeep(env: Environment, usesBucket: boolean): Variables {
  const ofStore = env.AWS_SESSION_TOKEN ? STORE_PLACE : [...STORE_PLACE, ...STORE_CREDENTIALS];
  const names = [
    ...VARIABLES.filter((name) => !NOT_INHERITED.includes(name)),
    ...(usesBucket ? ofStore : []),
  ];
  return Object.fromEntries(names.flatMap((name) => (env[name] ? [[name, env[name]]] : [])));
}

/** Returns the environment of the nodes, before the machine adds its own variables. */
export function nodeEnvironment(env: Environment, settings: Variables): Environment {
  const inherited = Object.entries(env).filter(([name]) => !NOT_INHERITED.includes(name));
  return { ...Object.fromEntries(inherited), ...settings };
}

/** Throws BAD_REQUEST. */
export function readSettings(directory: string): Variables {
  const path = settingsPath(directory);
  const settings = (existsSync(path) ? parseEnv(readWholeText(path)) : {}) as Variables;
  const own = OWN.find((name) => name in settings);
  if (own !== undefined)
    throw badRequest(`${path} sets ${own}, which a machine decides itself`, {
      nextStep: 'Delete that line.',
    });
  refuseMistypedVariables(settings);
  return settings;
}

export function writeSettings(directory: string, settings: Variables): Promise<void> {
  const lines = Object.entries(settings).map(([name, value]) => `${name}=${quoted(name, value)}\n`);
  return writeSecret(settingsPath(directory), HEADING + lines.join(''));
}

/** The format has three kinds of quotes, and no escapes. */
function quoted(name: string, value: string): string {
  if (/^[\w./:@,+-]+$/.test(value)) return value;
  const forms = ["'", '"', '`']
    .filter((quote) => !value.includes(quote))
    .map((quote) => quote + value + quote);
  const form = forms.find((text) => parseEnv(`${name}=${text}`)[name] === value);
  if (form !== undefined) return form;
  throw badRequest(`${name} has too many kinds of quotes for a machine's settings file`, {
    nextStep: 'Put its text into a file or a script, and give the path.',
  });
}
