/**
 * What the main thread and the SQL worker post to each other: all messages of a turn as one byte string. A
 * thread's port copies objects property by property, names included; for the dozens that a transaction is
 * made of, that costs several times what packing them does.
 */
import type { Transferable } from 'node:worker_threads';
import { isNativeAccelerationEnabled, Packr, RESET_BUFFER_MODE } from 'msgpackr';
import type { Statement } from './api.ts';
import { hasEscapedBytes } from './exact-text.ts';
import { MESSAGE_SHAPES } from './message-shapes.ts';
import type { FromWorker, ProgramSource, ToWorker } from './worker-messages.ts';

type Message = ToWorker | FromWorker;

/**
 * A turn's messages, packed; or as they are, where packing would mean copying megabytes thrice, or would
 * change a value: msgpackr replaces lone surrogates (exact-text.ts), drops the sign of a negative zero
 * and, where it has no native part, the byte
 * order mark that a longer text begins with (TextDecoder does).
 */
export type Posted<M extends Message> = Uint8Array | readonly M[];

const packr = new Packr({
  // Whoever is given a byte string may keep it, or look at its whole buffer.
  copyBuffers: true,
  structures: MESSAGE_SHAPES.map((shape) => shape.split(' ')),
  // No room for more: the other thread would not learn of them.
  maxSharedStructures: MESSAGE_SHAPES.length,
});
const MAX_PACKED_BYTES = 262_144;

export function postMessages<M extends Message>(
  port: { postMessage(value: Posted<M>, transfers?: readonly Transferable[]): void },
  messages: readonly M[],
): void {
  if (!isNativeAccelerationEnabled || messages.some(goesAsItIs)) {
    port.postMessage(
      messages,
      messages.flatMap((message) => (message.kind === 'mtr' ? [message.changes.buffer] : [])),
    );
    return;
  }
  // An exact copy: a port would take all of the buffer that a view belongs to.
  port.postMessage(new Uint8Array(packr.pack(messages, RESET_BUFFER_MODE)));
}

export function receivedMessages<M extends Message>(posted: Posted<M>): readonly M[] {
  return posted instanceof Uint8Array ? (packr.unpack(posted) as readonly M[]) : posted;
}

function goesAsItIs(message: Message): boolean {
  switch (message.kind) {
    case 'mtr':
      return message.changes.length > MAX_PACKED_BYTES;
    case 'output':
      return (
        message.bytes > MAX_PACKED_BYTES ||
        message.hasUnpackableValue === true ||
        (message.done?.changeset?.conflictCount ?? 0) > 0
      );
    case 'run':
      return isLargeSource(message.source);
    case 'read':
    case 'offload':
      return isLargeStatement(message.read.statement);
    default:
      return false;
  }
}

function isLargeSource(source: ProgramSource): boolean {
  if (source.kind === 'changeset') return source.changeset.length > MAX_PACKED_BYTES;
  if (source.kind !== 'steps') return source.sql.length > MAX_PACKED_BYTES;
  let length = 0;
  for (const { statement } of source.steps) length += statementLength(statement);
  return length > MAX_PACKED_BYTES;
}

function isLargeStatement(statement: Statement): boolean {
  return statementLength(statement) > MAX_PACKED_BYTES;
}

function statementLength({ sql, args, namedArgs, hasExactText }: Statement): number {
  if (hasExactText === true && args.some((value) => typeof value === 'string' && hasEscapedBytes(value)))
    return Number.POSITIVE_INFINITY;
  let length = sql.length;
  for (const value of args) length += lengthOf(value);
  for (const { value } of namedArgs) length += lengthOf(value);
  return length;
}

function lengthOf(value: unknown): number {
  if (Object.is(value, -0)) return Number.POSITIVE_INFINITY;
  return typeof value === 'string' || value instanceof Uint8Array ? value.length : 0;
}
