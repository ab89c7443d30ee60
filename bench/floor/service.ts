/** The names of the baselines, and their messages, which are the same over TCP and over gRPC. */
import type { MethodDefinition } from '@grpc/grpc-js';

/** The baselines' names in the JSON results. */
export const FLOORS = { tcp: 'floor', grpc: 'floor over gRPC' } as const;

/** A frame starts with its sequence number. Tidemark's one-row update sends about this much to each storage node. */
export const FRAME_BYTES = 256;
/** A reply is the highest sequence number that the process has on disk. */
export const REPLY_BYTES = 4;

export interface FloorPorts {
  readonly tcp: number;
  readonly grpc: number;
}

/** What a socket and a gRPC stream have in common. */
export interface ByteStream {
  write(bytes: Buffer): unknown;
  on(event: 'data', listener: (chunk: Buffer) => void): unknown;
  on(event: 'error', listener: (error: Error) => void): unknown;
}

const unchanged = (bytes: Buffer): Buffer => bytes;

/** One stream of raw bytes in each direction, without Protobuf. */
export const APPEND: MethodDefinition<Buffer, Buffer> = {
  path: '/Baseline/Append',
  requestStream: true,
  responseStream: true,
  requestSerialize: unchanged,
  requestDeserialize: unchanged,
  responseSerialize: unchanged,
  responseDeserialize: unchanged,
};

/** Returns a listener for chunks, which passes on only whole records, because TCP may split one. */
export function inWholeRecords(
  recordBytes: number,
  take: (records: Buffer) => void,
): (chunk: Buffer) => void {
  let rest: Buffer = Buffer.alloc(0);
  return (chunk) => {
    const bytes = rest.length === 0 ? chunk : Buffer.concat([rest, chunk]);
    const whole = bytes.length - (bytes.length % recordBytes);
    rest = bytes.subarray(whole);
    if (whole > 0) take(bytes.subarray(0, whole));
  };
}
