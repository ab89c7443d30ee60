/**
 * Tells a stalled compute node from a lost one. A machine's kernel accepts a connection even while the process gets no
 * CPU time, but only the process can close it. Nothing is sent, so this works with any release and with TLS.
 */
import { connect } from 'node:net';
import { urlToHttpOptions } from 'node:url';
import type { Deadlines } from '../../../src/base/deadlines.ts';
import type { Probe } from '../../cluster/io/primary-survey.ts';
import { lookup } from '../../../src/adapters/network/host-names.ts';

/** A kernel in the same region answers within this time. A takeover from a lost machine waits this long for it. */
const ACCEPT_TIMEOUT_MS = 150;

export function probeBy({ factor, stalledMs }: Deadlines): Probe {
  return ({ url }) => {
    if (!URL.canParse(url) || !/^https?:/.test(url)) return Promise.resolve(null);
    const { hostname, port, protocol } = urlToHttpOptions(new URL(url));
    const socket = connect({
      port: Number(port ?? (protocol === 'https:' ? 443 : 80)),
      host: hostname ?? undefined,
      lookup,
    });
    socket.unref().resume();
    socket.setTimeout(stalledMs, () => socket.destroy());
    socket.on('error', () => undefined);
    const whenRunning = new Promise<void>((resolve) => socket.once('close', () => resolve()));
    // This process may have stalled too, so it looks at its sockets once more before it gives up.
    const giveUp = (): unknown => setImmediate(() => socket.connecting && socket.destroy());
    setTimeout(giveUp, ACCEPT_TIMEOUT_MS * factor).unref();
    return new Promise((resolve) => {
      socket.once('close', () => resolve(null));
      socket.once('connect', () => {
        socket.end();
        resolve({ whenRunning });
      });
    });
  };
}
