/** The gRPC-web calls of an embedded replica, for tests that need more control than libSQL's client gives. */
import type { SqlValue } from '../../../compute-node/engine/api.ts';
import { prefix } from '../../../compute-node/features/embedded-replicas/server/grpc-web.ts';
import { encodeValue } from '../../../compute-node/features/embedded-replicas/server/values.ts';
import { MessageReader } from '../../../compute-node/server/hrana/protobuf/reader.ts';
import { join, MessageWriter } from '../../../compute-node/server/hrana/protobuf/writer.ts';

export const EXECUTE = 'proxy.Proxy/Execute';
export const DESCRIBE = 'proxy.Proxy/Describe';
export const HELLO = 'wal_log.ReplicationLog/Hello';
export const BATCH = 'wal_log.ReplicationLog/BatchLogEntries';
export const SNAPSHOT = 'wal_log.ReplicationLog/Snapshot';

export function framed(message: MessageWriter): Buffer {
  return Buffer.concat([prefix(message.length), join(message.take())]);
}

/** The first statement gets the arguments. */
export function executeBody(
  clientId: string,
  script: readonly string[],
  args: readonly SqlValue[] = [],
): Buffer {
  const writer = new MessageWriter().string(1, clientId);
  const writeArgs = (): void => {
    for (const value of args) writer.message(1, () => writer.bytes(1, encodeValue(value)));
  };
  writer.message(2, () => {
    for (const [i, sql] of script.entries())
      writer.message(1, () =>
        writer.message(2, () => writer.string(1, sql).message(2, () => i > 0 || writeArgs())),
      );
  });
  return framed(writer);
}

export const describeBody = (clientId: string, sql: string): Buffer =>
  framed(new MessageWriter().string(1, clientId).string(2, sql));

export const positionBody = (next: number): Buffer => framed(new MessageWriter().uint64(1, next));

export interface GrpcResponse {
  readonly status: number;
  readonly error: string | null;
  readonly messages: readonly Buffer[];
}

export async function callGrpc(url: string, body: Buffer, init: RequestInit = {}): Promise<GrpcResponse> {
  const headers = { 'content-type': 'application/grpc-web', ...init.headers };
  const response = await fetch(url, { method: 'POST', body: new Uint8Array(body), ...init, headers });
  const bytes = Buffer.from(await response.arrayBuffer());
  const status = Number(response.headers.get('grpc-status') ?? 0);
  if (status !== 0)
    return { status, error: decodeURI(response.headers.get('grpc-message') ?? ''), messages: [] };
  const messages: Buffer[] = [];
  for (let at = 0; at < bytes.length; at += 5 + bytes.readUInt32BE(at + 1))
    messages.push(bytes.subarray(at + 5, at + 5 + bytes.readUInt32BE(at + 1)));
  const trailer = messages.pop();
  if (String(trailer) !== 'grpc-status:0\r\n') throw new Error(`the response ends with ${trailer}`);
  return { status, error: null, messages };
}

/** Returns the values of a repeated field. */
export function fieldsOf<T>(message: Uint8Array, number: number, read: (reader: MessageReader) => T): T[] {
  const reader = new MessageReader(Buffer.from(message));
  const values: T[] = [];
  for (let field = reader.next(); field !== null; field = reader.next()) {
    if (field === number) values.push(read(reader));
    else reader.skip();
  }
  return values;
}

export const messagesOf = (message: Uint8Array, number: number): Uint8Array[] =>
  fieldsOf(message, number, (reader) => reader.bytes());
