/** Helps suites that kill one of two compute nodes. */
import { setTimeout as sleep } from 'node:timers/promises';
import { AdminDriver } from './drivers/admin.ts';
import { WsConnection, type WsTarget } from './drivers/ws.ts';
import type { OwnCluster } from './suite.ts';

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
    const connection = await WsConnection.open(target);
    await connection.execute('SELECT 1');
    connection.close();
    await sleep(50);
  }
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
