/** Reads request bodies up to a size limit, decompresses them, and parses them as JSON. */
import type { IncomingMessage } from 'node:http';
import { promisify } from 'node:util';
import { brotliDecompress, gunzip, inflate, inflateRaw } from 'node:zlib';
import { sizeText } from '../../../src/base/limits.ts';
import { SessionError } from '../../session/errors.ts';
import { type JsonObject, parseJsonBytes } from './json-read.ts';
import { HttpError, MalformedError } from './protocol-error.ts';

type Decompress = (body: Buffer, options: { readonly maxOutputLength: number }) => Promise<Buffer>;

const gunzipped: Decompress = promisify(gunzip);
const inflated: Decompress = promisify(inflate);
const inflatedRaw: Decompress = promisify(inflateRaw);

const DECOMPRESS: Readonly<Record<string, Decompress>> = {
  gzip: gunzipped,
  'x-gzip': gunzipped,
  br: promisify(brotliDecompress),
  // Some clients send raw deflate data without the zlib header.
  deflate: (body, options) => ((body[0] ?? 0) % 16 === 8 ? inflated : inflatedRaw)(body, options),
};

/** `parse` is passed to `parseJson`. Throws TOO_LARGE, BAD_REQUEST or UNSUPPORTED. */
export async function readJsonBody(
  request: IncomingMessage,
  maxBytes: number,
  parse?: (text: string) => unknown,
): Promise<JsonObject> {
  return parseJsonBytes(await readBody(request, maxBytes), parse);
}

/** Throws BAD_REQUEST, UNSUPPORTED, or TOO_LARGE. The last does not wait for the rest of the body. */
export async function readBody(request: IncomingMessage, maxBytes: number): Promise<Buffer> {
  const encoding = request.headers['content-encoding']?.trim().toLowerCase() ?? 'identity';
  if (encoding === 'identity' || encoding === '') return receive(request, maxBytes);
  const decompress = Object.hasOwn(DECOMPRESS, encoding) ? DECOMPRESS[encoding] : undefined;
  if (decompress === undefined) {
    throw new HttpError(
      'UNSUPPORTED',
      `the content encoding ${encoding.slice(0, 40)} is not supported`,
      'send the body uncompressed, or in gzip, deflate or br',
      { status: 415, headers: { 'accept-encoding': 'gzip, deflate, br' } },
    );
  }
  const body = await receive(request, maxBytes);
  try {
    return await decompress(body, { maxOutputLength: maxBytes });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ERR_BUFFER_TOO_LARGE') throw tooLarge(maxBytes);
    throw new MalformedError(`the request body is not valid ${encoding}: ${(error as Error).message}`);
  }
}

function receive(request: IncomingMessage, maxBytes: number): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    const chunks: Buffer[] = [];
    let bytes = 0;
    const refuse = (error: Error): void => {
      request.off('data', take);
      reject(error);
    };
    const take = (chunk: Buffer): void => {
      bytes += chunk.length;
      if (bytes > maxBytes) refuse(tooLarge(maxBytes));
      else chunks.push(chunk);
    };
    if (Number(request.headers['content-length'] ?? 0) > maxBytes) return refuse(tooLarge(maxBytes));
    request.on('data', take);
    request.on('end', () => resolve(chunks.length === 1 ? chunks[0]! : Buffer.concat(chunks)));
    const onBroken = (): void => refuse(new MalformedError('the request body ended early'));
    request.on('error', onBroken);
    request.on('aborted', onBroken);
  });
}

function tooLarge(maxBytes: number): SessionError {
  return new SessionError(
    'TOO_LARGE',
    `the request body is larger than ${sizeText(maxBytes)}, the limit of one request`,
    'send the statements in several requests',
  );
}
