/**
 * Ends HTTP requests and WebSockets whose other machine is gone. Node.js leaves that to the kernel, which tries to
 * connect for two minutes, resends data for a quarter of an hour, and waits for a response for ever.
 *
 * Silence alone proves nothing, because a statement or an import may take hours. TCP keep-alive tests a silent
 * connection, but only if all its data has been acknowledged. So after a write, a second connection tests the machine.
 */
import type { ClientRequest } from 'node:http';
import { connect, type Socket } from 'node:net';

/** The system's code for a socket that has timed out. Callers translate it like any other error of a socket. */
export const SOCKET_TIMED_OUT = 'ETIMEDOUT';
/** Any other failure of a test connection is a response of the other machine, or a problem of this one. */
const NO_ROUTE_CODES = new Set(['EHOSTUNREACH', 'EHOSTDOWN', 'ENETUNREACH']);

/** Gives the lookup and the TCP and TLS handshakes `timeoutMs` together, and then works like `watchSocket`. */
export function watchRequest(request: ClientRequest, timeoutMs: number): ClientRequest {
  return request.once('socket', (socket) => {
    const watch = (): unknown => request.once('close', watchSocket(socket, timeoutMs));
    if (!socket.connecting) return watch();
    const cancel = afterPolling(timeoutMs, () => request.destroy(timedOut('it does not accept connections')));
    request.once('close', cancel);
    return socket.once('encrypted' in socket ? 'secureConnect' : 'connect', () => {
      cancel();
      watch();
    });
  });
}

/**
 * Tests the other machine when the connected `socket` has been silent for `timeoutMs`, and destroys the socket if the
 * machine does not respond. Returns a function that stops watching.
 */
export function watchSocket(socket: Socket, timeoutMs: number): () => void {
  const movedBytes = (): number => socket.bytesRead + socket.bytesWritten - socket.writableLength;
  let seenBytes = -1;
  let testedBytes = -1;
  let isWatching = true;
  const check = async (): Promise<void> => {
    socket.setKeepAlive(true, timeoutMs);
    const bytes = movedBytes();
    if (bytes === seenBytes && (bytes !== testedBytes || socket.writableLength > 0)) {
      testedBytes = bytes;
      if ((await isLost(socket, timeoutMs)) && isWatching && bytes === movedBytes())
        socket.destroy(timedOut('its machine stopped responding'));
    }
    seenBytes = bytes;
    if (isWatching && !socket.destroyed) timer.refresh();
  };
  const timer = setTimeout(check, timeoutMs).unref();
  return () => {
    isWatching = false;
    clearTimeout(timer);
  };
}

function isLost({ remoteAddress, remotePort, destroyed }: Socket, timeoutMs: number): Promise<boolean> {
  if (destroyed || remotePort === undefined) return Promise.resolve(false);
  return new Promise((resolve) => {
    const test = connect(remotePort, remoteAddress).unref();
    const cancel = afterPolling(timeoutMs, () => end(true));
    const end = (verdict: boolean): void => {
      cancel();
      test.destroy();
      resolve(verdict);
    };
    test.on('connect', () => end(false));
    test.on('error', ({ code = '' }: NodeJS.ErrnoException) => end(NO_ROUTE_CODES.has(code)));
  });
}

/** A timer that first lets the process look at its sockets, in case the process itself was stalled. */
function afterPolling(delayMs: number, run: () => void): () => void {
  let immediate: NodeJS.Immediate | undefined;
  const timer = setTimeout(() => {
    immediate = setImmediate(run);
  }, delayMs).unref();
  return () => {
    clearTimeout(timer);
    clearImmediate(immediate);
  };
}

export function timedOut(message: string): Error {
  return Object.assign(new Error(message), { code: SOCKET_TIMED_OUT });
}
