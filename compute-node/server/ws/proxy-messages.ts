/** Validates the messages of `tidemark proxy`. Any client can send them, and they concern only its own connection. */
import * as v from 'valibot';
import type { ProxyMessage } from '../../../src/access/proxy-protocol.ts';
import { unlessThrown } from '../../../src/base/errors.ts';
import { ProtocolError } from '../hrana/protocol-error.ts';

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

export function readProxyMessage(data: Buffer): ProxyMessage {
  const parsed = v.safeParse(
    MESSAGE,
    unlessThrown(() => JSON.parse(data.toString()), null),
  );
  if (parsed.success) return parsed.output;
  throw new ProtocolError('this is not a message of tidemark proxy', 1007);
}
