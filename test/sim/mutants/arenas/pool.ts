/** The arenas of the pool of SQL threads. */
import { setTimeout as sleep } from 'node:timers/promises';
// The compiler must emit the worker, because a mutant cannot change the bundled one.
import type {} from '../../../../compute-node/engine/worker/main.ts';
import { MOVE_CASES } from '../../../support/move-cases.ts';
import { exploreSeat } from '../../../support/seat-interleavings.ts';
import { Tenants } from '../../../support/tenants.ts';
import type { Arena } from './arena.ts';

const WORKER_URL = new URL('../../../../compute-node/engine/worker/main.js', import.meta.url);
const HANG_MS = 60_000;

export const seats = once(async () => exploreSeat());

/** Runs the case whose title contains the hint's `title`. */
export function moves({ title }: Readonly<Record<string, unknown>>): Arena {
  const [, run] = Object.entries(MOVE_CASES).find(([whole]) => whole.includes(String(title))) ?? [];
  if (run === undefined) throw new Error(`there is no case '${title}'`);
  return once(() => {
    const tenants = new Tenants(WORKER_URL, { maxSqlThreads: 1 });
    return run(tenants).finally(() => tenants.close());
  });
}

function once(run: () => Promise<unknown>): Arena {
  let result: Promise<string[]> | null = null;
  const violations = (): Promise<string[]> =>
    run().then(
      () => [],
      (error: unknown) => [String(error)],
    );
  return {
    runSeed: () =>
      (result ??= Promise.race([violations(), sleep(HANG_MS, ['the case hangs'], { ref: false })])),
  };
}
