/** `/VOLUME~LABEL/`: requests for compute nodes that were started for something, at whichever they arrive. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { TidemarkError } from '../../src/base/errors.ts';
import { readBody } from './hrana/http-body.ts';
import type { ClusterMember } from './peers/member.ts';
import { NodeGone } from './peers/pass-on.ts';
import { passSocket } from './peers/pass-socket.ts';
import { NEARBY } from './routes.ts';
import type { ServerContext } from './server-context.ts';
import type { VolumeCall } from './volume-call.ts';

/** null: this one is of that label. */
export type FindLabelled = (label: string) => Promise<readonly Pick<ClusterMember, 'life' | 'url'>[] | null>;

/**
 * False: the request is to be answered here. `body`: null where it is still to come. Rejects UNAVAILABLE where
 * no compute node of the label answers, OUTCOME_UNKNOWN.
 */
export async function passToLabel(
  { findLabelled, passingOn, limits }: ServerContext,
  { place, caller }: VolumeCall,
  body: Uint8Array | null,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<boolean> {
  if (place === null || place === NEARBY || caller.isPassedOn) return false;
  const nodes = await findLabelled(place);
  if (nodes === null) return false;
  // Whole, since the first of them may not answer.
  const whole = body ?? (await readBody(request, limits.maxRequestBytes));
  return atOneOf(place, nodes, (to) =>
    passingOn.pass({ to, client: caller, body: whole, request, response }),
  );
}

/** The same for a WebSocket that is to be. */
export async function passSocketToLabel(
  { findLabelled, member, tls }: ServerContext,
  label: string,
  request: IncomingMessage,
  socket: Socket,
  head: Buffer,
): Promise<boolean> {
  const { secret } = await member();
  return atOneOf(label, await findLabelled(label), (to) =>
    passSocket(to, secret, tls, request, socket, head),
  );
}

async function atOneOf(
  label: string,
  nodes: Awaited<ReturnType<FindLabelled>>,
  pass: (to: Pick<ClusterMember, 'life' | 'url'>) => Promise<void>,
): Promise<boolean> {
  if (nodes === null) return false;
  const first = Math.floor(Math.random() * nodes.length);
  for (const to of [...nodes.slice(first), ...nodes.slice(0, first)]) {
    try {
      await pass(to);
      return true;
    } catch (error) {
      if (!(error instanceof NodeGone)) throw error;
      if (error.mayHaveBegun) throw error.asUnknown();
    }
  }
  throw new TidemarkError('UNAVAILABLE', `no compute node of the label '${label}' answers`, {
    nextStep: `Start one with --label ${label}, or use /VOLUME~read/ to read at any.`,
  });
}
