/** Sends a request exactly as written, which fetch cannot do: HTTP/1.0, repeated headers, unusual targets. */
import { connect } from 'node:net';

export interface RawResponse {
  /** 0 if no response came. */
  readonly status: number;
  readonly head: string;
  readonly body: string;
  /** The error code, if the connection did not end normally. */
  readonly failure: string | null;
}

/** `line` is the request line. Resolves when the server has closed the connection. */
export function rawRequest(
  url: string,
  line: string,
  body = '',
  headers: readonly string[] = [],
): Promise<RawResponse> {
  const { hostname, port, host } = new URL(url);
  const socket = connect(Number(port), hostname);
  const usual = [`host: ${host}`, 'connection: close', `content-length: ${Buffer.byteLength(body)}`];
  socket.write(`${[line, ...usual, ...headers].join('\r\n')}\r\n\r\n${body}`);
  const chunks: Buffer[] = [];
  let failure: string | null = null;
  socket.on('data', (chunk: Buffer) => chunks.push(chunk));
  socket.on('error', (error: NodeJS.ErrnoException) => {
    failure = error.code ?? error.message;
  });
  return new Promise((resolve) => {
    socket.once('close', () => {
      const [head = '', ...rest] = Buffer.concat(chunks).toString().split('\r\n\r\n');
      resolve({ status: Number(head.split(' ')[1] ?? 0), head, body: rest.join('\r\n\r\n'), failure });
    });
  });
}
