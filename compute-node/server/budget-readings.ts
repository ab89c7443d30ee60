/** Reads how full each budget of a compute node is. docs/reference/budgets.md describes them. */
import { processCacheBudget } from '../engine/cache/cache-budget.ts';
import { processMemoryBudget } from '../engine/wasm/memory-budget.ts';
import type { MemoryPlan } from '../memory-plan.ts';
import type { ComputeNode } from '../node.ts';
import type { Sessions } from '../session/sessions.ts';
import type { HttpServer } from './http-server.ts';

export interface BudgetReading {
  readonly budget: string;
  readonly usedBytes: number;
  readonly limitBytes: number;
  readonly refusals?: number | undefined;
  readonly shedBytes?: number | undefined;
}

export interface CountReading {
  readonly budget: string;
  readonly used: number;
  readonly limit: number;
}

export interface BudgetReadings {
  readonly memoryBytes: number;
  readonly sizes: readonly BudgetReading[];
  readonly counts: readonly CountReading[];
}

export function readBudgets(
  plan: MemoryPlan,
  node: ComputeNode,
  { budgets: { budget, requestBudget, sockets } }: HttpServer,
  sessions: Sessions,
): BudgetReadings {
  const { hardening, lagging, backlog } = node.logBudgets;
  const { volumes, moments } = node.engines;
  const of = (name: string, read: Omit<BudgetReading, 'budget'>): BudgetReading => {
    const { usedBytes, limitBytes, refusals, shedBytes } = read;
    return { budget: name, usedBytes, limitBytes, refusals, shedBytes };
  };
  return {
    memoryBytes: plan.memoryBytes,
    sizes: [
      of('page-caches', { usedBytes: processCacheBudget.usedBytes, limitBytes: plan.cacheMemoryBytes }),
      of('sql', { usedBytes: processMemoryBudget.countedBytes, limitBytes: plan.sqlMemoryBytes }),
      of('requests', requestBudget),
      of('results', budget),
      of('stored-sql', {
        usedBytes: sessions.storedSql.bytes,
        limitBytes: sessions.limits.maxStoredSqlBytes,
      }),
      of('commits', hardening),
      of('lagging-log', lagging),
      ...(node.backupUrl === undefined ? [] : [of('backup-backlog', backlog)]),
      of('scratch-files', node.scratchFiles),
    ],
    counts: [
      { budget: 'open-volumes', used: volumes + moments, limit: plan.maxOpenVolumes },
      { budget: 'streams', used: sessions.count, limit: sessions.limits.maxStreams },
      { budget: 'connections', used: sockets.count, limit: sockets.limit },
    ],
  };
}
