/** Reaches other regions as any client does: over HTTP and WebSocket, with a token, at any compute node. */
import { Agent, type ClientRequest, type IncomingMessage, request as httpRequest } from 'node:http';
import { Agent as HttpsAgent, request as httpsRequest } from 'node:https';
import { json } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { rootCertificates } from 'node:tls';
import { WebSocket } from 'ws';
import type { Logger } from '../../../../src/adapters/logger.ts';
import { readPem } from '../../../../src/adapters/tls/certificates.ts';
import type { Tls } from '../../../../src/adapters/tls/tls.ts';
import { deferred } from '../../../../src/base/cleanup.ts';
import { type ErrorCode, isTidemarkError, messageAlone, TidemarkError } from '../../../../src/base/errors.ts';
import { unknownRegion } from '../link/context.ts';
import {
  type CopyFrame,
  REGION_REPLY,
  type RegionReply,
  type RegionRequest,
  type Regions,
} from '../link/messages.ts';
import type { FromPrimary, PeerChannel, ToPrimary } from '../../../peers/messages.ts';
import { MAX_PEER_MESSAGE_BYTES, SocketChannel } from '../../../server/peers/socket-channel.ts';
import type { RegionsConfig } from './config.ts';
import { RegionTokens } from './tokens.ts';
import { encodeFrame, FRAMES_TYPE, readFrames } from './wire.ts';
import { lookup } from '../../../../src/adapters/network/host-names.ts';
import { watchRequest } from '../../../../src/adapters/network/lost-machines.ts';

/** It is far shorter than the time after which a server closes an idle connection. */
const IDLE_CONNECTION_MS = 4_000;
const HANDSHAKE_TIMEOUT_MS = 3_000;
/** The first copy fails after this long without traffic. Checking a large copy on disk takes long. */
const UPLOAD_SILENCE_MS = 600_000;
/** The other region's errors that mean the same here. Any other would be taken for one of this region. */
export const KEPT_CODES: readonly ErrorCode[] = [
  'BAD_REQUEST',
  'GLOBAL_NOT_READY',
  'IN_USE',
  'OUTCOME_UNKNOWN',
  'UNSUPPORTED',
  'VOLUME_EXISTS',
];

export class HttpRegions implements Regions {
  readonly own: string | null;
  readonly peers: readonly string[];
  readonly #logger: Logger;
  readonly #http: Agent;
  readonly #https: HttpsAgent;
  /** The addresses of each region. The first is in use, and goes to the end when it fails. */
  readonly #urls = new Map<string, string[]>();
  readonly #tokens: RegionTokens | null;

  /** Throws BAD_REQUEST if a file cannot be read. */
  constructor(config: RegionsConfig, tls: Tls | null, logger: Logger) {
    this.#logger = logger;
    for (const { name, url } of config.peerRegion ?? []) this.#urls.getOrInsert(name, []).push(url);
    this.own = config.region ?? null;
    this.peers = [...this.#urls.keys()];
    const options = { keepAlive: true, timeout: IDLE_CONNECTION_MS, noDelay: true, lookup };
    const files = [config.peerRegionCa, process.env.NODE_EXTRA_CA_CERTS].flatMap((path) =>
      path ? [readPem(path)] : [],
    );
    const extra = [...files, tls?.certificates.pem.clusterCa ?? []].flat();
    this.#http = new Agent(options);
    this.#https = new HttpsAgent({
      ...options,
      ...(extra.length === 0 ? {} : { ca: [...rootCertificates, ...extra] }),
    });
    const { peerRegionTokenFile: tokenFile } = config;
    this.#tokens = tokenFile === undefined ? null : new RegionTokens(tokenFile, this.peers);
  }

  call(name: string, message: RegionRequest, timeoutMs: number, signal?: AbortSignal): Promise<RegionReply> {
    return this.#at(message.to, async (origin) => {
      const request = this.#request(
        message.to,
        new URL(`/-/global/${name}/link`, origin),
        'POST',
        'application/json',
      );
      using _timer = setTimeout(
        () => request.destroy(new Error(`no response within ${timeoutMs} ms`)),
        timeoutMs,
      );
      const abort = (): void =>
        void request.destroy(new TidemarkError('INTERRUPTED', 'the request to another region was cancelled'));
      signal?.addEventListener('abort', abort);
      using _ = deferred(() => signal?.removeEventListener('abort', abort));
      const responding = responseOf(request, message.to);
      request.end(JSON.stringify(message));
      const [reply] = await Array.fromAsync(readFrames(await responding, REGION_REPLY));
      if (reply === undefined) throw new Error('the response is empty');
      return reply;
    });
  }

  upload(region: string, name: string, frames: AsyncIterable<CopyFrame>): Promise<void> {
    const send = async (origin: string): Promise<void> => {
      const request = this.#request(region, new URL(`/-/global/${name}/copy`, origin), 'PUT', FRAMES_TYPE);
      request.setTimeout(UPLOAD_SILENCE_MS, () =>
        request.destroy(new Error('the first copy makes no progress')),
      );
      let ownFailure: unknown = null;
      async function* encoded(): AsyncGenerator<Buffer> {
        try {
          for await (const frame of frames) yield encodeFrame(frame);
        } catch (error) {
          ownFailure = error;
          throw error;
        }
      }
      const responding = responseOf(request, region);
      // A refusal arrives before the upload ends, and says more than the broken pipe.
      pipeline(encoded(), request).catch(() => request.destroy());
      try {
        await json(await responding);
      } catch (error) {
        request.destroy();
        throw isTidemarkError(error) ? error : (ownFailure ?? error);
      }
    };
    return this.#at(region, send, 1);
  }

  dial(
    region: string,
    name: string,
    linkId: string,
    sender: string,
  ): Promise<PeerChannel<ToPrimary, FromPrimary>> {
    return this.#at(region, (origin) => {
      const socket = new WebSocket(
        new URL(
          `/-/global/${name}/sql?pair=${linkId}&sender=${encodeURIComponent(sender)}`,
          origin.replace(/^http/, 'ws'),
        ),
        {
          headers: this.#authorization(region),
          agent: origin.startsWith('https:') ? this.#https : this.#http,
          handshakeTimeout: HANDSHAKE_TIMEOUT_MS,
          maxPayload: MAX_PEER_MESSAGE_BYTES,
          perMessageDeflate: false,
        },
      );
      const channel = new SocketChannel<ToPrimary, FromPrimary>(socket, this.#logger);
      return new Promise((resolve, reject) => {
        socket.once('upgrade', (response) => {
          channel.transport = response.socket;
        });
        socket.once('open', () => resolve(channel));
        socket.once('error', reject);
        socket.once('unexpected-response', (request, response) => {
          void refusalOf(response, region)
            .then(reject)
            .finally(() => request.destroy());
        });
      });
    });
  }

  close(): void {
    this.#http.destroy();
    this.#https.destroy();
  }

  /** Runs `send` with the region's current address. If that refuses connections, the next is tried at once. */
  async #at<T>(region: string, send: (origin: string) => Promise<T>, attempts?: number): Promise<T> {
    const urls = this.#urls.get(region);
    if (urls === undefined) throw unknownRegion(region, 'UNAVAILABLE');
    for (let left = attempts ?? urls.length; ; left -= 1) {
      const origin = urls[0] as string;
      try {
        return await send(origin);
      } catch (error) {
        if (isTidemarkError(error) && error.code !== 'UNAVAILABLE') throw error;
        if (urls[0] === origin) urls.push(urls.shift() as string);
        if (isTidemarkError(error)) throw error;
        const { code, message } = error as NodeJS.ErrnoException;
        if (code === 'ECONNREFUSED' && left > 1) continue;
        throw new TidemarkError(
          'UNAVAILABLE',
          `region '${region}' does not respond at ${origin}: ${message || code}`,
          {
            cause: error,
            nextStep: 'Check that region, the network, and --peer-region.',
          },
        );
      }
    }
  }

  #request(region: string, url: URL, method: string, type: string): ClientRequest {
    const headers = { ...this.#authorization(region), 'content-type': type };
    const request =
      url.protocol === 'https:'
        ? httpsRequest(url, { method, headers, agent: this.#https })
        : httpRequest(url, { method, headers, agent: this.#http });
    return watchRequest(request, HANDSHAKE_TIMEOUT_MS);
  }

  #authorization(region: string): Readonly<Record<string, string>> {
    return this.#tokens === null ? {} : { authorization: `Bearer ${this.#tokens.of(region)}` };
  }
}

async function responseOf(request: ClientRequest, region: string): Promise<IncomingMessage> {
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    request.on('response', resolve).on('error', reject);
  });
  if ((response.statusCode ?? 500) < 300) return response;
  throw await refusalOf(response, region);
}

async function refusalOf(response: IncomingMessage, region: string): Promise<TidemarkError> {
  const body = (await json(response).catch(() => null)) as {
    code?: ErrorCode;
    message?: unknown;
    nextStep?: unknown;
  } | null;
  if (typeof body?.message !== 'string')
    return new TidemarkError(
      'UNAVAILABLE',
      `the server at the address of region '${region}' responds with status ${response.statusCode}`,
    );
  const { code = 'UNAVAILABLE' } = body;
  const theirs = typeof body.nextStep === 'string' ? body.nextStep : undefined;
  const isAboutToken = response.statusCode === 401 || response.statusCode === 403;
  const nextStep = isAboutToken
    ? `Put a token of region '${region}' with the role admin on the volume into --peer-region-token-file, and use https:// if it requires TLS.`
    : theirs;
  return new TidemarkError(
    KEPT_CODES.includes(code) ? code : 'UNAVAILABLE',
    `region '${region}' responds: ${messageAlone(body.message, theirs)}`,
    nextStep === undefined ? {} : { nextStep },
  );
}
