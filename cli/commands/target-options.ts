/** The options that select a command's compute node. */
import { Agent } from 'node:https';
import { rootCertificates } from 'node:tls';
import type { Command } from 'commander';
import { parseCertificates, readPem } from '../../src/adapters/tls/certificates.ts';
import {
  checkVolume,
  DEFAULT_URL,
  DEFAULT_VOLUME,
  parseTarget,
  type Target,
} from '../../client/remote/target.ts';
import type { CliContext } from '../terminal/context.ts';
import { isPattern } from '../../client/remote/select-volumes.ts';
import { locate } from '../../client/remote/locate.ts';
import { splitAddress } from '../../src/access/volume-domain.ts';
import { printableJson } from '../terminal/width.ts';

export interface TargetFlags {
  readonly url?: string;
  readonly authToken?: string;
  readonly tlsCa?: string;
  /** Only commands that accept the node TLS settings have this flag. */
  readonly clusterCa?: string;
  /** Most of these commands can print JSON. */
  readonly json?: boolean;
}

export function addTargetOptions(command: Command): Command {
  return command
    .option(
      '--url <URL>',
      `URL of a compute node, or several with commas between them (TIDEMARK_URL; default: this machine's cluster, or ${DEFAULT_URL})`,
    )
    .option('--auth-token <TOKEN>', 'token to authenticate with (TIDEMARK_AUTH_TOKEN)')
    .option(
      '--tls-ca <FILE>',
      "private CA that signed the compute node's certificate; makes https the default (TIDEMARK_TLS_CA)",
    );
}

/** Adds a subcommand that talks to a compute node. */
export function targetCommand(parent: Command, name: string): Command {
  return addTargetOptions(parent.command(name));
}

/** Prints `result` as one line if the command has `--json`, and otherwise `text`. */
export function printResult({ stdout }: CliContext, flags: TargetFlags, result: unknown, text: string): void {
  stdout.write(flags.json === true ? `${printableJson(result)}\n` : text);
}

export function targetOf(flags: TargetFlags, context: CliContext, url?: string): Target {
  const ca = trustedCas(flags, context);
  const text = url ?? flags.url ?? (context.env.TIDEMARK_URL || undefined);
  const token = flags.authToken ?? context.env.TIDEMARK_AUTH_TOKEN ?? null;
  return (
    context.ownCluster?.target(text, token || null) ??
    parseTarget(text ?? new URL(DEFAULT_URL).host, token, ca === null ? undefined : new Agent({ ca }))
  );
}

/** The end of the help for an argument that `targetAndVolume` resolves. */
export const VOLUME_DEFAULT_HELP = "default: main, or the volume in the URL's host name";

/** Resolves an optional VOLUME argument. At a volume's host name, the default must not be `main`. */
export async function targetAndVolume(
  flags: TargetFlags,
  context: CliContext,
  given: string | undefined,
): Promise<readonly [Target, string]> {
  if (given !== undefined) checkVolume(given);
  const target = await locate(targetOf(flags, context));
  return [target, given ?? (target.domain === undefined ? DEFAULT_VOLUME : splitAddress(target.volume)[0])];
}

/** Works like `targetAndVolume`, and also accepts a pattern. */
export async function targetAndVolumes(
  flags: TargetFlags,
  context: CliContext,
  given: string | undefined,
): Promise<readonly [Target, string]> {
  if (given === undefined || !isPattern(given)) return targetAndVolume(flags, context, given);
  return [await locate(targetOf(flags, context)), given];
}

/** Returns the CA certificates to trust, or null to use the defaults of Node.js. */
function trustedCas(flags: TargetFlags, { env }: CliContext): string[] | null {
  const read = (path: string): string[] => parseCertificates(path, readPem(path)).map(String);
  const named = flags.tlsCa ?? env.TIDEMARK_TLS_CA;
  if (named) return read(named);
  // A cluster CA is set on the cluster's own machines. Compute nodes may still present a public certificate
  // to clients, so the public roots stay trusted.
  const ofCluster = flags.clusterCa ?? env.TIDEMARK_CLUSTER_CA;
  return ofCluster ? [...read(ofCluster), ...rootCertificates] : null;
}
