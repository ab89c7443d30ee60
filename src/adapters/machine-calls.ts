/** Calls a machine's agent (cli/features/machines/agent/agent-server.ts). A call is a POST, and both bodies are JSON. */
import { once } from 'node:events';
import type { Agent, IncomingMessage } from 'node:http';
import { request } from 'node:https';
import { json } from 'node:stream/consumers';
import { type ErrorBody, type ErrorCode, TidemarkError } from '../base/errors.ts';

/** Long enough for the agent to ask all other machines, one of which may be silent. */
export const AGENT_CALL_TIMEOUT_MS = 20_000;

export type AgentResponse<Result = unknown> = { readonly result: Result } | { readonly error: ErrorBody };

/** Rejects with the agent's error, or with UNAVAILABLE if there is no response. */
export async function callAgent<Result>(
  connections: Agent,
  url: string,
  body: object,
  timeoutMs = AGENT_CALL_TIMEOUT_MS,
): Promise<Result> {
  const signal = AbortSignal.timeout(timeoutMs);
  let response: AgentResponse<Result>;
  try {
    const call = request(url, { method: 'POST', agent: connections, signal });
    // A connection can also break while the response is read, which then fails.
    call.on('error', () => undefined).end(JSON.stringify(body));
    const [reply] = (await once(call, 'response', { signal })) as [IncomingMessage];
    response = (await json(reply)) as AgentResponse<Result>;
  } catch (cause) {
    const why = signal.aborted ? 'it did not respond in time' : (cause as Error).message;
    throw new TidemarkError('UNAVAILABLE', `cannot reach the machine at ${new URL(url).host}: ${why}`, {
      cause,
      nextStep: 'Check that `tidemark serve` or its service runs there.',
    });
  }
  if ('result' in response) return response.result;
  const { code, message, nextStep } = response.error;
  throw new TidemarkError(code as ErrorCode, message, nextStep === null ? {} : { nextStep });
}
