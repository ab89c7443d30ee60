/** Stores the usage of an application that ends without closing its client. */
import type { NodeUsage } from '../../../compute-node/features/tenants/usage/usage.ts';
import { awaited } from '../../../src/adapters/guest.ts';

const open = new Set<NodeUsage>();

/** Flushes on `beforeExit`. Returns a function that undoes this. */
export function flushBeforeExit(usage: NodeUsage): () => void {
  if (open.size === 0) process.on('beforeExit', onIdle);
  open.add(usage);
  return () => forget(usage);
}

function onIdle(): void {
  for (const usage of open) {
    if (!usage.isUnflushed) continue;
    // The event comes again after each flush, so a failure must end the attempts.
    void awaited(usage.flushBeforeExit()).then((isFlushed) => isFlushed || forget(usage));
  }
}

function forget(usage: NodeUsage): void {
  open.delete(usage);
  if (open.size === 0) process.off('beforeExit', onIdle);
}
