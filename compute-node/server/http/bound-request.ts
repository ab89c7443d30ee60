/** Checks the binding of an HTTP request's token, also on a compute node to which the request was proxied. */
import type { ServerResponse } from 'node:http';
import { splitPointInTime } from '../../../src/timeline/point-in-time.ts';
import type { AccessClient, Caller } from '../access/caller.ts';
import type { ServerContext } from './server-context.ts';
import { awaitStart } from './take-stream.ts';

/** Gives the client of a group's token a binding and its role, if `volume` is in the group. Rejects with UNAUTHORIZED. */
export async function bindToMember<Client extends AccessClient>(
  context: ServerContext,
  client: Client,
  volume: string,
): Promise<Client> {
  const { group } = client;
  if (group === undefined) return client;
  if (!context.httpStreams.isReady) await awaitStart(context);
  const binding = await context.boundTokens().groups.exchange(group, splitPointInTime(volume).name);
  return binding === null
    ? client
    : { ...client, binding, grants: [{ volumes: binding.name, role: group.role }] };
}

/**
 * Returns the caller with its tenant, and breaks the response off when the token ends. A request for `sql` that has not
 * begun to respond gets an error from its connection instead. Rejects with UNAUTHORIZED or UNAVAILABLE.
 */
export async function admitBound(
  context: ServerContext,
  caller: Caller,
  response: ServerResponse,
  kind: 'admin' | 'replica' | 'sql',
): Promise<Caller> {
  const { binding } = caller;
  if (binding === undefined) return caller;
  const { socket } = response.req;
  if (!context.httpStreams.isReady) await awaitStart(context);
  const tokens = context.boundTokens();
  const tenant = await (kind === 'admin' ? tokens.confirm(binding) : tokens.check(binding));
  const onEnd = (): void => {
    if (kind !== 'sql' || response.headersSent) response.destroy();
  };
  const stopWatching = tokens.watch(binding, tenant, onEnd, kind === 'sql' ? 'sql' : 'stream');
  // A response that waits behind another one on its socket does not close with the socket.
  const onClose = (): void => {
    stopWatching();
    socket.off('close', onClose);
  };
  response.once('close', onClose);
  socket.once('close', onClose);
  if (socket.destroyed) onClose();
  return { ...caller, tenant };
}
