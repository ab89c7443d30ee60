/**
 * grpc-js passes a stream's next message to HTTP/2 only when the previous one has been written. A stream then carries one
 * message per iteration of the event loop, and a busy node's replies to heartbeats and reads fall seconds behind.
 */
import type { Writable } from 'node:stream';

/** Beyond this many unwritten messages, the stream's own backpressure applies. */
export const MAX_UNWRITTEN = 32;

/** Lets a server's stream pass on several messages at once, in order. grpc-js itself ends the call if a write fails. */
export function writeAhead(stream: Writable): void {
  const write = stream._write.bind(stream);
  let unwritten = 0;
  stream._write = (message, encoding, proceed) => {
    unwritten += 1;
    const mustWait = unwritten >= MAX_UNWRITTEN;
    write(message, encoding, () => {
      unwritten -= 1;
      if (mustWait) proceed();
    });
    if (!mustWait) proceed();
  };
}
