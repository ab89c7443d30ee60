/** Measures how long `tidemark log` takes to find one DELETE, which is the oldest of many commits. */
import { execFile } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import type { LogLine } from '../../compute-node/features/changes/log/entries.ts';
import { median } from '../contest.ts';
import { AdminDriver } from '../drivers/admin.ts';
import type { WsTarget } from '../drivers/ws.ts';
import { inParallel } from '../many-volumes.ts';
import type { SuiteContext, SuiteOutcome } from '../suite.ts';
import { atMost } from '../target.ts';
import { COALESCED_MS } from './consumer.ts';

const VOLUME = 'logged';
const COMMITS = 5_000;
const ROWS = 10_000;
const WRITERS = 16;
const SEARCHES = 4;

export async function measureLogSearch(
  context: SuiteContext,
  target: WsTarget,
  commandPath: string,
): Promise<SuiteOutcome> {
  const among = `one DELETE among ${COMMITS.toLocaleString('en')} commits`;
  context.say(`Searching the log for ${among}…`);
  const admin = new AdminDriver(target);
  context.closeLater(() => admin.close());
  await writeHistory(admin);
  await sleep(COALESCED_MS);
  const seconds: number[] = [];
  for (let search = 0; search < SEARCHES; search += 1) seconds.push(await searchSeconds(target, commandPath));
  const [first = 0, ...later] = seconds;
  return {
    tables: [
      {
        title: `Seconds to find ${among}`,
        head: ['', 'first search', 'later searches'],
        rows: [['tidemark log --table t --kind delete', first.toFixed(2), median(later).toFixed(2)]],
        note: 'The time includes starting the command. Every other commit updates one row of the same table.',
      },
    ],
    targets: [atMost(`time to find ${among}`, 3, 's', first)],
    results: { logSearchSeconds: seconds },
  };
}

async function writeHistory(admin: AdminDriver): Promise<void> {
  const execute = (sql: string): Promise<unknown> =>
    admin.json('POST', `/${VOLUME}/v1/execute`, { stmt: { sql } });
  await admin.json('POST', '/-/volumes', { name: VOLUME });
  await execute('CREATE TABLE t (id INTEGER PRIMARY KEY, n INTEGER, v TEXT)');
  await execute(
    `WITH RECURSIVE s(id) AS (SELECT 0 UNION ALL SELECT id + 1 FROM s LIMIT ${ROWS + 1})
     INSERT INTO t SELECT id, 0, printf('%0100d', id) FROM s`,
  );
  await execute(`DELETE FROM t WHERE id = ${ROWS}`);
  await inParallel(WRITERS, 1, COMMITS, () =>
    execute(`UPDATE t SET n = n + 1 WHERE id = ${Math.floor(Math.random() * ROWS)}`),
  );
}

/** Throws unless the command searched every commit and listed only the DELETE. */
async function searchSeconds({ httpOrigin }: WsTarget, commandPath: string): Promise<number> {
  const args = ['log', VOLUME, '--table', 't', '--kind', 'delete', '--json', '--url', httpOrigin];
  const startedMs = performance.now();
  const { stdout } = await promisify(execFile)(process.execPath, [commandPath, ...args]);
  const seconds = (performance.now() - startedMs) / 1_000;
  const [found, end] = stdout.split('\n', 2).map((line) => JSON.parse(line || 'null') as LogLine | null);
  const isFound = found?.kind === 'commit' && found.summary === 't: 1 deleted';
  if (isFound && end?.kind === 'end' && end.searched >= COMMITS) return seconds;
  throw new Error(`tidemark log did not list exactly the DELETE: ${stdout.slice(0, 500)}`);
}
