/** Helps suites that kill one of two compute nodes. */
import { setTimeout as sleep } from 'node:timers/promises';
import { AdminDriver } from './drivers/admin.ts';
import type { WsTarget } from './drivers/ws.ts';
import { request } from './many-volumes.ts';
import type { OwnCluster } from './suite.ts';
import { timed } from './timeline/setting.ts';

/** The names of the processes, in the order of `computeUrls`. */
export const COMPUTE_NAMES = ['compute', 'compute-2'] as const;

/** Returns the primary's index among the compute nodes. */
export async function primaryOf(own: OwnCluster, target: WsTarget): Promise<number> {
  for (;;) {
    for (const [i, httpOrigin] of own.computeUrls.entries()) {
      const { volumes } = await new AdminDriver({ ...target, httpOrigin })
        .json<{ volumes: { name: string; role: string }[] }>('GET', '/-/topology?own=true')
        .catch(() => ({ volumes: [] }));
      if (volumes.some(({ name, role }) => name === target.volume && role === 'holder')) return i;
    }
    await request(target, 'SELECT 1');
    await sleep(50);
  }
}

/** Kills the compute node with this index, and returns the time until `write` has succeeded at the other one. */
export function timeKill(own: OwnCluster, primary: number, write: () => Promise<unknown>): Promise<number> {
  process.kill(own.pid(COMPUTE_NAMES[primary]!), 'SIGKILL');
  // The first write may still be forwarded, and then has an unknown outcome.
  return timed(() => write().catch(write));
}

/** Restarts a killed compute node, and waits until both are ready. */
export async function untilBothRespond(own: OwnCluster): Promise<void> {
  own.reviveCompute();
  for (const url of own.computeUrls) {
    for (;;) {
      const isReady = await fetch(`${url}/readyz`, { signal: AbortSignal.timeout(1_000) }).then(
        ({ ok }) => ok,
        () => false,
      );
      if (isReady) break;
      await sleep(100);
    }
  }
}
