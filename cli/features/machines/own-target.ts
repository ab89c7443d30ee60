/** The target of a command that runs on a machine: the cluster's compute nodes, with the machine's rights. */
import { Agent, globalAgent } from 'node:https';
import { originsOf, parseTarget, type Target } from '../../../client/remote/target.ts';
import { readPem } from '../../../src/adapters/tls/certificates.ts';
import { MEMBER_NAME } from '../../../src/adapters/tls/connect.ts';
import { selfOf } from './directory.ts';
import { keyPathsOf } from './key-paths.ts';
import { clientUrlOf, machinesOf } from './roster.ts';
import type { CliContext } from '../../terminal/context.ts';
import { findMachine, refuseHiddenMachine, requireOriginal, type ThisMachine } from './this-machine.ts';

type Context = Pick<CliContext, 'env'>;

/** Returns null unless the command runs on a machine, and names either no URL or only those of its cluster. */
export function ownClusterTarget(
  context: Context,
  urls: string | undefined,
  token: string | null,
): Target | null {
  const machine = machineFor(context, urls);
  // A user who gives a URL and a token needs only the CA certificates of the machine.
  if (machine !== null && urls && token !== null) return machineTarget(machine, urls, token);
  if (machine !== null)
    return machineTarget(requireOriginal(machine), urls || machineUrls(machine).join(), token);
  if (urls === undefined && token === null) refuseHiddenMachine(context);
  return null;
}

export function isOwnCluster(context: Context, urls: string | undefined): boolean {
  return machineFor(context, urls) !== null;
}

function machineFor(context: Context, urls: string | undefined): ThisMachine | null {
  const machine = findMachine(context);
  if (machine === null || !urls) return machine;
  const own = machineUrls(machine).map((url) => new URL(url).origin);
  // With an agent, an address without a scheme means HTTPS.
  const named = originsOf(parseTarget(urls, null, globalAgent));
  return named.every((origin) => own.includes(origin)) ? machine : null;
}

/** Returns the URLs of the cluster's machines, this one's first. */
function machineUrls({ file }: ThisMachine): readonly string[] {
  return [...new Set([selfOf(file), ...machinesOf(file.cluster.roster)].map(clientUrlOf))];
}

/** Returns the target for the machine's own compute node alone. */
export function localTarget(machine: ThisMachine): Target {
  return machineTarget(machine, clientUrlOf(selfOf(machine.file)));
}

/** `urls` must be those of machines. It asks for their own certificates, because the operator may have replaced those for clients. */
function machineTarget({ directory }: ThisMachine, urls: string, token: string | null = null): Target {
  const { memberCas, adminToken } = keyPathsOf(directory);
  const agent = new Agent({
    ca: readPem(memberCas),
    servername: MEMBER_NAME,
    checkServerIdentity: () => undefined,
  });
  const target = parseTarget(urls, token ?? readPem(adminToken), agent);
  return { ...target, mayBeOfHost: undefined, isOfMachine: true };
}
