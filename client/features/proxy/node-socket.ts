/** One WebSocket from the proxy to a compute node, for one client. It knows what the node has been told. */
import type { Socket } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { WebSocket } from 'ws';
import {
  NOT_RUN_HEADER,
  PROXY_HEADER,
  type ProxyMessage,
  type ResponseNote,
} from '../../../src/access/proxy-protocol.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import type { Passed } from './client-request.ts';
import type { NodeLink } from './node-link.ts';
import { notePassing } from './small-heap.ts';
import type { StoredText, StoredTexts } from './stored-texts.ts';

export interface ResponsePart {
  readonly from: NodeSocket;
  readonly note: ResponseNote;
  readonly data: Buffer;
  readonly isLast: boolean;
}

/** A node's response to a handshake that it has refused for good. */
export class HandshakeRefused extends Error {
  readonly status: number;
  readonly body: Buffer;

  constructor(status: number, body: Buffer) {
    super(`the compute node has refused the WebSocket with status ${status}`);
    this.status = status;
    this.body = body;
  }
}

export class NodeSocket {
  readonly link: NodeLink;
  readonly webSocket: WebSocket;
  readonly isBinary: boolean;
  /** The numbers of the hellos that the node has not answered. */
  readonly hellos: number[] = [];
  /** The stored SQL that the node has, and its version. */
  texts = new Map<number, StoredText>();
  textsVersion = 0;
  seenLsn = 0;
  readonly #socket: Socket;

  /** Returns null if the node cannot serve now. Rejects with HandshakeRefused or UNSUPPORTED. */
  static open(
    link: NodeLink,
    { target, headers }: Passed,
    protocols: readonly string[],
  ): Promise<NodeSocket | null> {
    return new Promise((resolve, reject) => {
      let socket: Socket;
      const webSocket = new WebSocket(`ws://${link.url.host}${target}`, [...protocols], {
        headers,
        createConnection: () => {
          socket = link.connect();
          return socket;
        },
        perMessageDeflate: false,
        autoPong: false,
        // The client checks that.
        skipUTF8Validation: true,
      });
      const work = { abandon: () => webSocket.terminate() };
      link.begin(work);
      webSocket.on('error', () => undefined);
      webSocket.once('close', () => {
        link.end(work);
        resolve(null);
      });
      webSocket.once('upgrade', (response) => {
        if (PROXY_HEADER in response.headers) return;
        reject(
          new TidemarkError(
            'UNSUPPORTED',
            'the proxy passes on only the WebSockets of libSQL clients, to nodes of release 0.11 or later',
          ),
        );
        webSocket.terminate();
      });
      webSocket.once('open', () => resolve(new NodeSocket(link, webSocket, socket)));
      webSocket.once('unexpected-response', async (_request, response) => {
        const body = await buffer(response).catch(() => null);
        if (body !== null && !(NOT_RUN_HEADER in response.headers))
          reject(new HandshakeRefused(response.statusCode ?? 502, body));
        webSocket.terminate();
      });
    });
  }

  private constructor(link: NodeLink, webSocket: WebSocket, socket: Socket) {
    this.link = link;
    this.webSocket = webSocket;
    this.#socket = socket;
    this.isBinary = webSocket.protocol.toLowerCase().endsWith('-protobuf');
  }

  get isOpen(): boolean {
    return this.webSocket.readyState === WebSocket.OPEN;
  }

  /** Returns the listener for the node's messages. */
  reader(take: (part: ResponsePart) => void): (data: Buffer, isBinary: boolean) => void {
    let note: ResponseNote;
    let received = 0;
    return (data, isBinary) => {
      notePassing(data);
      if (isBinary === this.isBinary) take({ from: this, note, data, isLast: ++received === note.parts });
      else [note, received] = [JSON.parse(data.toString()) as ResponseNote, 0];
    };
  }

  /** Sends a message of the client. */
  send(data: Buffer): void {
    gather(this.#socket);
    this.webSocket.send(data, { binary: this.isBinary });
  }

  tell(message: ProxyMessage): void {
    gather(this.#socket);
    this.webSocket.send(JSON.stringify(message), { binary: !this.isBinary });
  }

  /** Gives the node what the client has stored and seen at other nodes. */
  catchUp(stored: StoredTexts, version: number, seenLsn: number): void {
    if (seenLsn > this.seenLsn) this.tell({ type: 'seen', lsn: seenLsn });
    this.seenLsn = seenLsn;
    if (version === this.textsVersion) return;
    const texts = stored.at(version);
    for (const [id, text] of this.texts)
      if (texts.get(id) !== text) this.tell({ type: 'store', id, sql: null });
    for (const [id, text] of texts)
      if (this.texts.get(id) !== text) this.tell({ type: 'store', id, sql: text.sql });
    this.texts = texts;
    this.textsVersion = version;
  }
}

/** Sends the messages of one tick in one write, which is the main cost of a small message. */
export function gather(socket: Socket): void {
  if (socket.writableCorked > 0) return;
  socket.cork();
  process.nextTick(() => socket.uncork());
}
