/** HTTP and WebSocket clients that send any message to a Hrana server, and return its response unchanged. */
import { WebSocket } from 'ws';

export interface JsonResponse {
  readonly status: number;
  readonly headers: Headers;
  // biome-ignore lint/suspicious/noExplicitAny: tests look into answers of every shape
  readonly body: any;
}

export async function postJson(
  url: string,
  body: unknown,
  headers: Record<string, string> = {},
): Promise<JsonResponse> {
  const response = await fetch(url, {
    method: 'POST',
    headers: { 'content-type': 'application/json', ...headers },
    body: typeof body === 'string' ? body : JSON.stringify(body),
  });
  const text = await response.text();
  return { status: response.status, headers: response.headers, body: text === '' ? null : JSON.parse(text) };
}

/** A raw Hrana client over WebSocket. It sends and returns messages unchanged. */
export class RawWs {
  readonly webSocket: WebSocket;
  readonly closed: Promise<{ code: number; reason: string }>;
  readonly #messages: unknown[] = [];
  readonly #waiting: ((message: unknown) => void)[] = [];
  #nextId = 1;

  private constructor(webSocket: WebSocket) {
    this.webSocket = webSocket;
    this.closed = new Promise((resolve) => {
      webSocket.on('close', (code, reason) => resolve({ code, reason: reason.toString() }));
    });
    webSocket.on('message', (data) => {
      const message: unknown = JSON.parse(data.toString());
      const waiting = this.#waiting.shift();
      if (waiting === undefined) this.#messages.push(message);
      else waiting(message);
    });
  }

  static async open(
    url: string,
    protocols: string[] = ['hrana3'],
    hello: object | null = {},
  ): Promise<RawWs> {
    const webSocket = new WebSocket(url, protocols);
    const raw = new RawWs(webSocket);
    await new Promise((resolve, reject) => {
      webSocket.on('open', resolve);
      webSocket.on('error', reject);
    });
    if (hello !== null) {
      raw.send({ type: 'hello', jwt: null, ...hello });
      await raw.next();
    }
    return raw;
  }

  send(message: unknown): void {
    this.webSocket.send(typeof message === 'string' ? message : JSON.stringify(message));
  }

  // biome-ignore lint/suspicious/noExplicitAny: as above
  next(): Promise<any> {
    if (this.#messages.length > 0) return Promise.resolve(this.#messages.shift());
    return new Promise((resolve) => this.#waiting.push(resolve));
  }

  /** Sends one request. `next` returns its response. */
  post(request: object): number {
    const id = this.#nextId++;
    this.send({ type: 'request', request_id: id, request });
    return id;
  }

  /** Sends one request and returns the response. No other request may be in flight. */
  // biome-ignore lint/suspicious/noExplicitAny: as above
  async ask(request: object): Promise<any> {
    this.post(request);
    return this.next();
  }

  execute(streamId: number, sql: string, args: unknown[] = []) {
    return this.ask({ type: 'execute', stream_id: streamId, stmt: { sql, args } });
  }

  close(): void {
    this.webSocket.close();
  }
}
