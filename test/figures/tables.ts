/** Each page's tables, by the names in its markers. They are made from the committed reports. */
import { bulkTable, designTable, failoverTable, overloadTable, proxyTable } from './operation-tables.ts';
import { headline, STATEMENT_TABLES } from './statement-tables.ts';

export const TABLES: Record<string, Record<string, string>> = {
  'README.md': { headline: headline(), design: designTable() },
  'docs/internals/performance.md': { ...STATEMENT_TABLES, failover: failoverTable() },
  'docs/operation/large-transactions.md': { bulk: bulkTable() },
  'docs/operation/overload.md': { overload: overloadTable() },
  'docs/operation/proxy.md': { proxy: proxyTable() },
};
