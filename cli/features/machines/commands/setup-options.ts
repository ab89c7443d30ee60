/** The flags that `tidemark init` and `join` share. */
import { X509Certificate } from 'node:crypto';
import { isIP } from 'node:net';
import { resolve } from 'node:path';
import type { Command } from 'commander';
import { keySourceIn, readMasterKeys } from '../../../../src/adapters/encryption/key-source.ts';
import { silentLogger } from '../../../../src/adapters/logger.ts';
import { badRequest } from '../../../../src/base/errors.ts';
import { refuseMistypedVariables } from '../../../../src/base/variables.ts';
import { parseAz } from '../../../../src/register/node-list.ts';
import { selfOf } from '../directory.ts';
import { parseHost } from '../ports.ts';
import { type Address, DEFAULT_PORT, PORTS } from '../roster.ts';
import { readSettings, settingsPath, type Variables, variablesToKeep } from '../settings-file.ts';
import { type DataFlags, MACHINE_DATA_OPTION, type ThisMachine } from '../this-machine.ts';
import { AUTH_SETTINGS, checkAuthSettings } from '../../../process/auth-settings.ts';
import { ENCRYPTION_SETTINGS } from '../../../process/encryption-settings.ts';
import {
  addSharedFlags,
  flagValue,
  resolveSharedSettings,
  variableOf,
  wholeNumber,
} from '../../../process/settings.ts';
import { HTTPS_SETTINGS, openTls } from '../../../process/tls-settings.ts';
import type { CliContext } from '../../../terminal/context.ts';

/** With the suffixes of a spare's storage nodes, it is still a valid id. */
const MAX_ZONE_CHARS = 48;

/** The operator's own certificate, key source and key set, which replace the defaults. */
const OWN_SECURITY = {
  ...HTTPS_SETTINGS,
  httpsCert: {
    ...HTTPS_SETTINGS.httpsCert,
    help: "certificate for clients, such as one from a public CA; default: one from the cluster's CA",
  },
  encryptionKeyFile: ENCRYPTION_SETTINGS.encryptionKeyFile,
  encryptionKeyCommand: ENCRYPTION_SETTINGS.encryptionKeyCommand,
  authKeys: AUTH_SETTINGS.authKeys,
  authAudience: AUTH_SETTINGS.authAudience,
  authIssuer: AUTH_SETTINGS.authIssuer,
} as const;
/** The service has another working directory. */
const PATH_VARIABLE = /_(?:FILE|DIR|HTTPS_CERT|HTTPS_KEY|AUTH_KEYS|AUDIT_LOG|MODELS|PEER_REGION_CA)$/;
const NO_PATH = /^(?:https?:|\s*[{[])/i;

export interface SetupFlags extends DataFlags {
  readonly address: string;
  readonly port?: string;
  readonly zone?: string;
  readonly service?: boolean;
}

export interface WantedPlace extends Address {
  readonly zone: string | undefined;
}

export function addSetupOptions(command: Command): Command {
  command
    .requiredOption('--address <HOST>', 'IP address or host name at which the other machines reach this one')
    .option('--service', 'install and start a systemd service, instead of running in the foreground')
    .option(...MACHINE_DATA_OPTION)
    .option(
      '--port <N>',
      `port for clients; the machines also use the next ${PORTS - 1}; default ${DEFAULT_PORT}`,
    )
    .option('--zone <NAME>', "the machine's availability zone; default: the next of az1, az2 and az3");
  for (const option of command.options) if (option.required) option.argParser(flagValue(command));
  command.optionsGroup('Your own certificate and keys:');
  addSharedFlags(command, OWN_SECURITY);
  return command;
}

/** Throws BAD_REQUEST. */
export function wantedPlace({ address, port, zone }: SetupFlags): WantedPlace {
  if (zone !== undefined && parseAz(zone).length > MAX_ZONE_CHARS)
    throw badRequest(`--zone can have at most ${MAX_ZONE_CHARS} characters`);
  return {
    host: parseHost(address),
    port: port === undefined ? DEFAULT_PORT : wholeNumber(1, 65_536 - PORTS)(port),
    zone,
  };
}

/** Returns the settings in the flags and the environment, which the machine keeps. */
export function givenSettings(flags: object, { env }: CliContext, usesBucket: boolean): Variables {
  refuseMistypedVariables(env);
  const ofFlags = resolveSharedSettings(OWN_SECURITY, flags, {});
  const given = { ...variablesToKeep(env, usesBucket) };
  for (const setting of Object.values(OWN_SECURITY)) {
    const value = ofFlags[setting.key];
    if (value !== undefined) given[variableOf(setting)] = value;
  }
  const absolute = (name: string, value: string): string =>
    PATH_VARIABLE.test(name) && !NO_PATH.test(value) ? resolve(value) : value;
  return Object.fromEntries(Object.entries(given).map(([name, value]) => [name, absolute(name, value)]));
}

/** Reads the operator's certificate and keys, so that a wrong path stops the command before it has made a machine. */
export async function checkSecurity(settings: Variables, host: string): Promise<void> {
  const tls = await openTls(resolveSharedSettings(HTTPS_SETTINGS, {}, settings), silentLogger);
  tls?.close();
  const certificate = tls && new X509Certificate(tls.certificates.pem.own.cert);
  const hasHost = isIP(host) === 0 ? certificate?.checkHost(host) : certificate?.checkIP(host);
  if (certificate !== null && hasHost === undefined && !settings.TIDEMARK_PUBLIC_URL) {
    throw badRequest(
      `${settings.TIDEMARK_HTTPS_CERT} does not name ${host}, so the proxy would refuse this machine`,
      {
        nextStep:
          'Give --address a name of the certificate. If clients come only through a load balancer, set TIDEMARK_PUBLIC_URL.',
      },
    );
  }
  const { authKeys, ...claims } = resolveSharedSettings(AUTH_SETTINGS, {}, settings);
  if (authKeys !== undefined) await checkAuthSettings({ authKeys, ...claims });
  const source = keySourceIn(settings);
  if (source !== null) await readMasterKeys(source);
}

/** A repeated command continues, but must not seem to have changed the machine. Throws BAD_REQUEST. */
export function requireSameMachine(own: ThisMachine, flags: SetupFlags, given: Variables): void {
  const { directory, file } = own;
  const self = selfOf(file);
  const { host, port, zone = self.zone } = wantedPlace(flags);
  if (host !== self.host || port !== self.port || zone !== self.zone) {
    throw badRequest(
      `${directory} is already ${self.name} of ${file.cluster.name}, at ${self.host}, port ${self.port}`,
      {
        nextStep: `Run \`tidemark serve\` to start it. For another address, delete the directory, and then use \`join --replace ${self.name}\`, or \`init\` if no other machine has joined.`,
      },
    );
  }
  const kept = readSettings(directory);
  const changed = Object.keys(given).find((name) => given[name] !== kept[name]);
  if (changed === undefined) return;
  throw badRequest(`this machine is already set up, with another ${changed}`, {
    nextStep: `Change it in ${settingsPath(directory)}, or repeat the command without it.`,
  });
}
