/** The options that select a command's compute node. */
import { Agent } from 'node:https';
import { rootCertificates } from 'node:tls';
import type { Command } from 'commander';
import { parseCertificates, readPem } from '../../src/adapters/tls/certificates.ts';
import { DEFAULT_URL, parseTarget, type Target } from '../../client/remote/target.ts';
import type { CliContext } from '../terminal/context.ts';

export interface TargetFlags {
  readonly url?: string;
  readonly authToken?: string;
  readonly tlsCa?: string;
  /** Only commands that accept the node TLS settings have this flag. */
  readonly clusterCa?: string;
}

export function addTargetOptions(command: Command): Command {
  return command
    .option('--url <URL>', `URL of a compute node (TIDEMARK_URL; default ${DEFAULT_URL})`)
    .option('--auth-token <TOKEN>', 'token to authenticate with (TIDEMARK_AUTH_TOKEN)')
    .option(
      '--tls-ca <FILE>',
      "private CA that signed the compute node's certificate; makes https the default (TIDEMARK_TLS_CA)",
    );
}

export function targetOf(flags: TargetFlags, context: CliContext, url?: string): Target {
  const ca = trustedCas(flags, context);
  const text = url ?? flags.url ?? (context.env.TIDEMARK_URL || new URL(DEFAULT_URL).host);
  const token = flags.authToken ?? context.env.TIDEMARK_AUTH_TOKEN ?? null;
  return parseTarget(text, token, ca === null ? undefined : new Agent({ ca }));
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
