/** What differs on a WebSocket of `tidemark proxy`. Any client can ask for that, and it concerns only its own connection. */
import * as v from 'valibot';
import type { ProxyMessage } from '../../../src/access/proxy-protocol.ts';
import { unlessThrown } from '../../../src/base/errors.ts';
import { KIB, MIB } from '../../../src/base/limits.ts';
import type { Body } from '../hrana/encoding.ts';
import { ProtocolError } from '../hrana/protocol-error.ts';

/** The proxy can repeat a read only while it has passed nothing on, so only a response above this size is cut. */
const CUT_ABOVE_BYTES = MIB;
const PART_BYTES = 64 * KIB;

const WHOLE = v.pipe(v.number(), v.safeInteger());

const MESSAGE = v.variant('type', [
  v.object({
    type: v.literal('resume'),
    stream: WHOLE,
    holds: v.picklist(['unused', 'nothing', 'state', 'transaction', 'cursor']),
    cursor: v.nullable(WHOLE),
  }),
  v.object({
    type: v.literal('repeat'),
    stream: WHOLE,
    repetition: v.nullable(v.picklist(['alone', 'with-others'])),
  }),
  v.object({ type: v.literal('store'), id: WHOLE, sql: v.nullable(v.string()) }),
  v.object({ type: v.literal('seen'), lsn: WHOLE }),
]);

/** Returns the messages in which a response travels. */
export function partsOf(response: Body): readonly Body[] {
  const isWhole = typeof response === 'string' || response instanceof Uint8Array;
  const pieces = isWhole ? [response] : response.pieces;
  if (pieces.reduce((sum, { length }) => sum + length, 0) <= CUT_ABOVE_BYTES) return [response];
  const parts: Body[] = [];
  for (const piece of pieces) {
    const bytes = typeof piece === 'string' ? Buffer.from(piece, isWhole ? 'utf8' : 'latin1') : piece;
    for (let at = 0; at < bytes.length; at += PART_BYTES)
      parts.push({ pieces: [bytes.subarray(at, at + PART_BYTES)] });
  }
  return parts;
}

export function readProxyMessage(data: Buffer): ProxyMessage {
  const parsed = v.safeParse(
    MESSAGE,
    unlessThrown(() => JSON.parse(data.toString()), null),
  );
  if (parsed.success) return parsed.output;
  throw new ProtocolError('this is not a message of tidemark proxy', 1007);
}
