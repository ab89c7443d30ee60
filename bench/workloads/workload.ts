/**
 * A workload defines its tables and the operation that each client repeats. It is written once for all ways
 * of connecting and all SQL systems.
 */
import type { Contender } from '../contest.ts';
import type { Operation } from '../load.ts';
import { contenderOf } from '../ways/crew.ts';
import type { SqlClient, SqlRunner, SqlWay } from '../ways/way.ts';

export interface Workload {
  readonly name: string;
  prepare(client: SqlClient): Promise<void>;
  operation(client: SqlClient, index: number): Operation;
}

export interface CheckedWorkload extends Workload {
  /** Describes each invariant that the data violates. Call it while no operation is running. */
  findViolations(runner: SqlRunner): Promise<readonly string[]>;
}

export async function prepareWorkload(workload: Pick<Workload, 'prepare'>, way: SqlWay): Promise<void> {
  const setup = await way.connect();
  try {
    await workload.prepare(setup);
  } finally {
    await setup.close();
  }
}

export function workloadContender(workload: Workload, way: SqlWay): Contender {
  return contenderOf(way, (client, index) => workload.operation(client, index));
}
