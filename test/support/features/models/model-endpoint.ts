/** An endpoint on loopback with OpenAI's API for embeddings and chat completions, for tests. */
import { createServer, type IncomingHttpHeaders, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';

export interface EndpointRequest {
  readonly path: string;
  readonly headers: IncomingHttpHeaders;
  readonly body: { readonly input?: string[]; readonly messages?: { readonly content: string }[] };
}

/** The endpoint's embedding of a text, in three dimensions. */
export function embeddingOf(text: string): number[] {
  return [text.length, text.charCodeAt(0), 0.5];
}

export function respond(response: ServerResponse, status: number, body: unknown): void {
  response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(body));
}

export class ModelEndpoint {
  readonly requests: EndpointRequest[] = [];
  /** The number of requests that are neither answered nor closed by their client. */
  open = 0;
  /** Runs before each usual response. It may delay that response, or send another. */
  intercept: (response: ServerResponse, request: EndpointRequest) => unknown = () => {};
  readonly #server: Server = createServer(async (incoming, response) => {
    this.open += 1;
    response.on('close', () => {
      this.open -= 1;
    });
    const body = (await json(incoming).catch(() => ({}))) as EndpointRequest['body'];
    const request = { path: incoming.url ?? '', headers: incoming.headers, body };
    this.requests.push(request);
    await this.intercept(response, request);
    if (!response.headersSent) respond(response, 200, usualBody(body));
  });

  static async start(): Promise<ModelEndpoint> {
    const endpoint = new ModelEndpoint();
    await new Promise<void>((resolve) => endpoint.#server.listen(0, '127.0.0.1', resolve));
    return endpoint;
  }

  get url(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}/v1`;
  }

  /** All texts and prompts received so far. */
  get inputs(): string[] {
    return this.requests.flatMap(({ body }) => body.input ?? body.messages?.[0]?.content ?? []);
  }

  /** Delays all responses until the returned function is called. */
  pause(): () => void {
    let resume = (): void => {};
    const resumed = new Promise<void>((resolve) => {
      resume = resolve;
    });
    this.intercept = () => resumed;
    return resume;
  }

  reset(): void {
    this.requests.length = 0;
    this.intercept = () => {};
  }

  close(): Promise<void> {
    this.#server.closeAllConnections();
    return new Promise((resolve) => this.#server.close(() => resolve()));
  }
}

/** A completion is its prompt in upper case. Embeddings come in reverse order, which their indexes allow. */
function usualBody({ input, messages }: EndpointRequest['body']): unknown {
  if (input !== undefined) {
    const data = input.map((text, index) => ({ object: 'embedding', index, embedding: embeddingOf(text) }));
    return { object: 'list', data: data.reverse() };
  }
  const message = { role: 'assistant', content: messages?.[0]?.content.toUpperCase() };
  return { object: 'chat.completion', choices: [{ index: 0, finish_reason: 'stop', message }] };
}
