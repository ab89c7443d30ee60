/**
 * The server of a machine's agent, which the other machines, the machine's compute node and its commands call with mutual TLS.
 * A caller without a machine's certificate can only ask to join.
 */
import { once } from 'node:events';
import { createServer, type IncomingMessage } from 'node:http';
import { TLSSocket } from 'node:tls';
import type { Logger } from '../../../../src/adapters/logger.ts';
import type { AgentResponse } from '../../../../src/adapters/machine-calls.ts';
import { acceptTls, whyNoMember } from '../../../../src/adapters/tls/accept.ts';
import { badRequest, isTidemarkError, TidemarkError, unlessThrown } from '../../../../src/base/errors.ts';
import { KIB, MIB } from '../../../../src/base/limits.ts';
import { errorBody } from '../../../terminal/exit.ts';
import { FailedAttempts } from './failed-attempts.ts';
import type { MachineStore } from './machine-store.ts';
import { listen } from '../ports.ts';
import { agentAddressOf, formerMachineError, isMachine } from '../roster.ts';

const MAX_JOIN_BYTES = 8 * KIB;
/** A roster of a thousand admissions has about 1 MiB. */
const MAX_CALL_BYTES = 4 * MIB;
const MAX_CONNECTIONS = 256;
const REQUEST_TIMEOUT_MS = 10_000;

export interface AgentRoutes {
  readonly join: (body: unknown) => Promise<unknown>;
  /** The routes for machines, whose bodies are trusted. */
  readonly members: Readonly<Record<string, (body: never) => unknown>>;
}

export interface AgentServer {
  readonly ip: string;
  close(): Promise<void>;
}

export async function serveAgent(
  store: MachineStore,
  routes: AgentRoutes,
  logger: Logger,
): Promise<AgentServer> {
  const failures = new FailedAttempts();

  const join = async (request: IncomingMessage): Promise<unknown> => {
    const from = request.socket.remoteAddress ?? '';
    if (failures.isBlocked(from, performance.now())) {
      throw new TidemarkError('OVERLOADED', 'too many attempts to join have failed', {
        nextStep: 'Wait a minute, and check the invitation.',
      });
    }
    try {
      const welcome = await routes.join(await bodyOf(request, MAX_JOIN_BYTES));
      logger.log('info', 'admitted a machine', { from });
      return welcome;
    } catch (error) {
      if (isTidemarkError(error, 'UNAUTHORIZED') || isTidemarkError(error, 'TOO_LARGE')) failures.note(from);
      logger.log('warn', 'refused a request to join', { from, error });
      throw error;
    }
  };

  const resultOf = async (request: IncomingMessage): Promise<unknown> => {
    const url = URL.parse(request.url ?? '', 'https://agent');
    if (url === null || !(request.socket instanceof TLSSocket)) throw badRequest('this port is for machines');
    if (url.pathname === '/join') return join(request);
    const { roster } = store.cluster;
    const caller = roster.find(({ id }) => id === url.searchParams.get('from'));
    if (caller !== undefined && !isMachine(roster, caller.id)) throw formerMachineError(caller.stage);
    const stranger = whyNoMember(request.socket, store.tls);
    if (stranger !== null) throw new TidemarkError('UNAUTHORIZED', stranger);
    if ((url.searchParams.get('to') ?? store.self.id) !== store.self.id)
      throw new TidemarkError('UNAVAILABLE', 'another machine has this address');
    const name = url.pathname.slice(1);
    if (!Object.hasOwn(routes.members, name)) throw new TidemarkError('UNSUPPORTED', `no route ${name}`);
    return routes.members[name]?.((await bodyOf(request, MAX_CALL_BYTES)) as never);
  };

  const server = createServer({ requestTimeout: REQUEST_TIMEOUT_MS }, async (request, response) => {
    const body: AgentResponse = await resultOf(request).then(
      (result) => ({ result: result ?? null }),
      (error: unknown) => {
        if (!isTidemarkError(error)) logger.log('error', 'a call to the agent failed', { error });
        return { error: errorBody(error) };
      },
    );
    response.writeHead('error' in body ? 400 : 200, {
      'content-type': 'application/json',
      connection: 'close',
    });
    response.end(JSON.stringify(body));
  });
  server.maxConnections = MAX_CONNECTIONS;
  const acceptor = acceptTls(server, store.tls, 'http/1.1');
  return {
    ip: await listen(server, agentAddressOf(store.self)),
    close: async () => {
      acceptor.close();
      server.close().closeAllConnections();
      await once(server, 'close');
    },
  };
}

/** Text that is no JSON counts as null, because the parser's message could quote a secret. */
async function bodyOf(request: IncomingMessage, maxBytes: number): Promise<unknown> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  try {
    for await (const chunk of request.iterator({ destroyOnReturn: false })) {
      bytes += (chunk as Buffer).length;
      if (bytes > maxBytes) throw new TidemarkError('TOO_LARGE', 'the request is too large');
      chunks.push(chunk as Buffer);
    }
  } catch (error) {
    if (isTidemarkError(error)) throw error;
    return null;
  }
  return unlessThrown(() => JSON.parse(Buffer.concat(chunks).toString()) as unknown, null);
}
