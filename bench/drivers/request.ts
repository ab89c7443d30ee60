/** Chooses HTTP or HTTPS according to the target's origin. */
import { Agent, type AgentOptions, request } from 'node:http';
import { Agent as HttpsAgent, request as httpsRequest } from 'node:https';

interface Origin {
  readonly httpOrigin: string;
}

export function requestOf({ httpOrigin }: Origin): typeof request {
  return httpOrigin.startsWith('https:') ? httpsRequest : request;
}

export function agentOf({ httpOrigin }: Origin, options: AgentOptions): Agent {
  return httpOrigin.startsWith('https:') ? new HttpsAgent(options) : new Agent(options);
}
