/** The arenas of the pool of SQL threads. */
// The compiler must emit the worker, because a mutant cannot change the bundled one.
import type {} from '../../../../compute-node/engine/worker/main.ts';
import { MOVE_CASES } from '../../../support/engine/move-cases.ts';
import { exploreSeat } from '../../../support/engine/seat-interleavings.ts';
import { Tenants } from '../../../support/engine/tenants.ts';
import { type Arena, caseTitled, fixedCase } from './arena.ts';

const WORKER_URL = new URL('../../../../compute-node/engine/worker/main.js', import.meta.url);

export const seats = fixedCase(exploreSeat);

/** Runs the case whose title contains the hint's `title`. */
export function moves({ title }: Readonly<Record<string, unknown>>): Arena {
  const run = caseTitled(MOVE_CASES, title);
  return fixedCase(() => {
    const tenants = new Tenants(WORKER_URL, { maxSqlThreads: 1 });
    return run(tenants).finally(() => tenants.close());
  });
}
