/** Builds the schema history of a plain database from its bytes, as the product does from a volume's log. */
import type { SchemaHistory, SchemaStep } from '../../../../compute-node/features/diff/identity/history.ts';
import { SCHEMA_COOKIE_AT, u32 } from '../../../../compute-node/engine/database-file/sqlite-header.ts';
import { differingPages } from './diff-database.ts';

const PAGE = 4_096;

/** `states` has the database's bytes at the start and after each commit. */
export function historyOf(states: readonly Uint8Array[]): SchemaHistory {
  const steps = states.slice(1).flatMap((after, index): SchemaStep[] => {
    const before = states[index] as Uint8Array;
    if (u32(before, SCHEMA_COOKIE_AT) === u32(after, SCHEMA_COOKIE_AT)) return [];
    const changedPages = async () => differingPages(before, after);
    return [{ before: pagesOf(before), after: pagesOf(after), changedPages }];
  });
  return { steps, direction: 'forward' };
}

export function pagesOf(bytes: Uint8Array): SchemaStep['before'] {
  return {
    readPages: async (pages) =>
      pages.map((page) =>
        page * PAGE > bytes.length ? null : bytes.subarray((page - 1) * PAGE, page * PAGE),
      ),
  };
}
