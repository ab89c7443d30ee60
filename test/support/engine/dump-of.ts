/** Runs the shell's `.dump` on an engine core. */
import { dump } from '../../../compute-node/features/dump/dump.ts';
import type { SqlClient } from '../../../compute-node/sql-client/sql-client.ts';
import { type CoreHarness, stepOf } from './core-harness.ts';

export async function dumpOf(h: CoreHarness, c: ReturnType<CoreHarness['connect']>): Promise<string> {
  const text: string[] = [];
  const client: SqlClient = {
    isAutocommit: true,
    run: async (statements, onEvent) => {
      const run = h.start(c, {
        kind: 'steps',
        steps: statements.map(({ sql, args = [] }) => ({
          ...stepOf(sql),
          statement: { sql, args, namedArgs: [], wantRows: true },
        })),
      });
      h.finish(run);
      for (const event of h.output(run).events) await onEvent(event);
    },
    interrupt: () => false,
    close: () => undefined,
  };
  await dump(client, (more) => void text.push(more), null);
  return text.join('');
}
