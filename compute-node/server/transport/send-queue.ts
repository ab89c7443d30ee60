/**
 * Shows whether a client still reads. A socket becomes writable again only when a third of the kernel's buffer, which
 * has megabytes, is free. A slow client would look dead until then.
 */
import { readFileSync } from 'node:fs';
import type { Socket } from 'node:net';

/** Returns a text that changes when the client has received more. Outside Linux, it changes only with Node.js's buffer. */
export function sendQueueOf(socket: Socket | null): string {
  if (socket === null) return '';
  const sentBytes = socket.bytesWritten - socket.writableLength;
  const [local, remote] = [socket.localPort, socket.remotePort].map((port = 0) =>
    port.toString(16).padStart(4, '0'),
  );
  try {
    const table = readFileSync(`/proc/net/tcp${socket.remoteFamily === 'IPv6' ? '6' : ''}`, 'latin1');
    // The two addresses are followed by the state and the unacknowledged bytes.
    return `${sentBytes} ${table.match(new RegExp(`:${local} \\w+:${remote} \\w+ \\w+`, 'gi'))}`;
  } catch {
    return String(sentBytes);
  }
}
