/**
 * Encodes the replies and the first copy between regions as frames: a message as JSON, with its `bytes` apart.
 * The lengths are big-endian.
 *
 *     JSON length (u32) · bytes length (u32) · JSON · bytes
 */
import * as v from 'valibot';
import { badRequest, type TidemarkError } from '../../../../src/base/errors.ts';
import { MIB } from '../../../../src/base/limits.ts';

const HEAD_BYTES = 8;
/** This is several times the largest reply. */
const MAX_FRAME_BYTES = 64 * MIB;

export const FRAMES_TYPE = 'application/vnd.tidemark.frames';

export function encodeFrame(message: object): Buffer {
  const { bytes = new Uint8Array(), ...fields } = message as { readonly bytes?: Uint8Array };
  const json = Buffer.from(JSON.stringify(fields));
  const head = Buffer.alloc(HEAD_BYTES);
  head.writeUInt32BE(json.length, 0);
  head.writeUInt32BE(bytes.length, 4);
  return Buffer.concat([head, json, bytes]);
}

/** Throws BAD_REQUEST for a frame that is too large, incomplete or does not fit the schema. */
export async function* readFrames<T>(
  chunks: AsyncIterable<Uint8Array>,
  schema: v.GenericSchema<unknown, T>,
): AsyncGenerator<T> {
  let parts: Uint8Array[] = [];
  let sizeBytes = 0;
  let neededBytes = HEAD_BYTES;
  for await (const chunk of chunks) {
    parts.push(chunk);
    sizeBytes += chunk.length;
    while (sizeBytes >= neededBytes) {
      const buffer = Buffer.concat(parts);
      const bytesAt = HEAD_BYTES + buffer.readUInt32BE(0);
      neededBytes = bytesAt + buffer.readUInt32BE(4);
      parts = [buffer];
      if (neededBytes > MAX_FRAME_BYTES) throw malformed();
      if (sizeBytes < neededBytes) break;
      yield decode(buffer.subarray(HEAD_BYTES, bytesAt), buffer.subarray(bytesAt, neededBytes), schema);
      parts = [buffer.subarray(neededBytes)];
      sizeBytes -= neededBytes;
      neededBytes = HEAD_BYTES;
    }
  }
  if (sizeBytes > 0) throw malformed();
}

function decode<T>(json: Buffer, bytes: Uint8Array, schema: v.GenericSchema<unknown, T>): T {
  try {
    return v.parse(schema, { ...JSON.parse(json.toString()), bytes });
  } catch {
    throw malformed();
  }
}

function malformed(): TidemarkError {
  return badRequest('a message from another region is incomplete or malformed', {
    nextStep:
      'Check that every region runs this release or the previous one, and has run `tidemark upgrade`.',
  });
}
