/** Provides HTTP agents for connections to the cluster's compute nodes. */
import { Agent, type AgentOptions, type ClientRequest, request, type RequestOptions } from 'node:http';
import { Agent as HttpsAgent, request as httpsRequest } from 'node:https';
import type { Socket } from 'node:net';
import { X509Certificate } from 'node:crypto';
import { connect, type ConnectionOptions } from 'node:tls';
import { connectPlain, secure } from './connect.ts';
import type { Tls } from './tls.ts';
import { lookup } from '../network/host-names.ts';
import { watchRequest } from '../network/lost-machines.ts';

/** The timeout for the TCP and TLS handshakes together. It allows several round trips on a slow network. */
export const CONNECT_TIMEOUT_MS = 2_000;

/** Returns an agent for a compute node started with the same TLS files. It trusts only that certificate. */
export function pinnedAgent(tls: Tls): Agent {
  const createConnection = (options: ConnectionOptions): Socket => {
    const { own, forClients } = tls.certificates.pem;
    const ca = new X509Certificate((forClients ?? own).cert).toString();
    return connect({ ...options, ca, allowPartialTrustChain: true, checkServerIdentity: () => undefined });
  };
  return Object.assign(new HttpsAgent(), { createConnection });
}

/** With a cluster CA, these agents always use mutual TLS. Without one, they follow the URL's scheme. */
export class PeerAgents {
  readonly #http: Agent;
  readonly #https: Agent;
  readonly #connectTimeoutMs: number;

  constructor(tls: Tls | null, options: AgentOptions = {}, connectTimeoutMs = CONNECT_TIMEOUT_MS) {
    this.#http = new Agent({ lookup, ...options });
    this.#https = new HttpsAgent({ lookup, ...options });
    this.#connectTimeoutMs = connectTimeoutMs;
    if (tls?.isMutual !== true) return;
    const createConnection = (
      { host, port }: { readonly host: string; readonly port: number | string },
      then: (error: Error | null, socket?: Socket) => void,
    ): void => {
      const late = AbortSignal.timeout(connectTimeoutMs);
      connectPlain(host, Number(port), late)
        .then((raw) => secure(raw, tls, 'http/1.1', late))
        .then((socket) => then(null, socket), then);
    };
    for (const agent of [this.#http, this.#https]) Object.assign(agent, { createConnection });
  }

  for({ protocol }: URL): Agent {
    return protocol === 'https:' || protocol === 'wss:' ? this.#https : this.#http;
  }

  request(url: URL, options: RequestOptions): ClientRequest {
    const send = url.protocol === 'https:' ? httpsRequest : request;
    return watchRequest(send(url, { ...options, agent: this.for(url) }), this.#connectTimeoutMs);
  }

  close(): void {
    this.#http.destroy();
    this.#https.destroy();
  }
}
