/** Logs each slow statement with its pattern and its wait times. */
import type { Logger } from '../../../src/adapters/logger.ts';
import type { InsightsOptions } from './insights.ts';

export function slowLog(slowMs: number, logger: Logger): NonNullable<InsightsOptions['slow']> {
  return {
    slowMs,
    onSlow: (volume, sql, use) => {
      const { elapsedMs, storageMs, lockMs, quorumMs, clientMs, rowsRead, rowsReturned, pagesRead } = use;
      logger.log('warn', 'slow statement', {
        volume,
        sql,
        tookMs: Math.round(elapsedMs),
        ...{ storageMs: Math.round(storageMs), lockMs: Math.round(lockMs) },
        ...{
          quorumMs: Math.round(quorumMs),
          clientMs: Math.round(clientMs),
          modelMs: Math.round(use.modelMs),
        },
        ...{ rowsRead, rowsReturned, pagesRead },
      });
    },
  };
}
