/** Asks an inviter for admission. The secret is sent only over a connection that the pinned CA has verified. */
import { Agent } from 'node:https';
import { BUILD_VERSION } from '../../../../src/adapters/build-info.ts';
import { callAgent } from '../../../../src/adapters/machine-calls.ts';
import { pinnedAuthority, pinOf } from '../../../../src/adapters/tls/pin.ts';
import { TidemarkError } from '../../../../src/base/errors.ts';
import type { NewMachine } from './create.ts';
import { FORMAT } from '../directory.ts';
import type { JoinRequest, Welcome } from '../agent/gate.ts';
import type { Invitation } from '../invitation.ts';
import { newAuthority } from '../key-sets.ts';
import type { Wish } from '../agent/placement.ts';
import { holdPorts } from '../ports.ts';
import { agentAddressOf, agentUrlOf } from '../roster.ts';

/** The inviter asks the other machines several times, and waits each time for those that are gone. */
const JOIN_TIMEOUT_MS = 60_000;
const CLOCK_CODES: readonly unknown[] = ['CERT_NOT_YET_VALID', 'CERT_HAS_EXPIRED'];

export async function askToJoin({ inviter, pin, secret }: Invitation, wish: Wish): Promise<NewMachine> {
  await using ports = await holdPorts(wish);
  const ca = await pinnedAuthority(agentAddressOf(inviter), pin);
  const authority = newAuthority();
  const request: JoinRequest = {
    ...wish,
    secret,
    version: BUILD_VERSION,
    nowMs: Date.now(),
    authority: authority.cert,
    greeting: ports.greeting,
  };
  // This is explicit so that NODE_TLS_REJECT_UNAUTHORIZED cannot override it.
  const verified = new Agent({ ca, rejectUnauthorized: true });
  const url = `${agentUrlOf(inviter)}/join`;
  const { cluster, settings } = await callAgent<Welcome>(verified, url, request, JOIN_TIMEOUT_MS).catch(
    (error: TidemarkError) => Promise.reject(explained(error)),
  );
  return {
    settings,
    file: { format: FORMAT, id: pinOf(authority.cert), authority, invitations: [], cluster },
  };
}

/** The inviter keeps its certificate valid, so one that seems not to be shows a wrong clock. */
function explained(error: TidemarkError): TidemarkError {
  if (!CLOCK_CODES.includes((error.cause as NodeJS.ErrnoException | undefined)?.code)) return error;
  const now = new Date().toISOString();
  return new TidemarkError(
    'CLOCK_SKEW',
    `by this machine's clock (${now}), the inviter's certificate is not valid`,
    {
      cause: error,
      nextStep: 'Synchronize the clocks of all machines, for example with `timedatectl set-ntp true`.',
    },
  );
}
