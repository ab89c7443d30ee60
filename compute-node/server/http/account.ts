/**
 * Keeps a buffered response charged to the memory budget until its client has received it. A client that
 * takes too long is disconnected.
 */
import type { ServerResponse } from 'node:http';
import type { BufferAccount } from '../hrana/buffer-budget.ts';
import type { ServerContext } from './server-context.ts';

/** Call before the response is written. */
export function releaseWhenTaken(
  context: ServerContext,
  response: ServerResponse,
  account: BufferAccount,
): void {
  if (!account.isCharged) return;
  // The client disconnected while its request ran, so no further `close` event will come.
  if (response.closed) {
    account.release();
    return;
  }
  const stall = context.sessions.timers.after(context.limits.takeResponseMs, () => response.destroy());
  response.once('close', () => {
    stall.cancel();
    account.release();
  });
}
