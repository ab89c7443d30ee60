/** Keeps a mirror from a change stream while the compute node is killed and the volume is backtracked. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { ChangeEvent, ChangeRow } from '../../compute-node/features/changes/format/events.ts';
import { AdminDriver } from '../drivers/admin.ts';
import type { WsTarget } from '../drivers/ws.ts';
import type { OwnCluster, SuiteContext, SuiteOutcome } from '../suite.ts';
import { Consumer, newest } from './consumer.ts';

const COMMITS_BETWEEN_FAULTS = 10;
const REVIVE_POLL_MS = 20;

/** Counts the events that contradict the mirror, plus the rows in which it differs at the end. */
export async function measureMirror(
  context: SuiteContext,
  own: OwnCluster,
  main: WsTarget,
): Promise<SuiteOutcome> {
  const faults = context.isQuick ? 4 : 100;
  context.say(`Keeping a mirror through ${faults} kills and backtracks…`);
  const target = { ...main, volume: 'mirrored' };
  const admin = new AdminDriver(main);
  context.closeLater(() => admin.close());
  type Result = { result: { rows: { value: string }[][] } };
  const execute = (sql: string) => admin.json<Result>('POST', '/mirrored/v1/execute', { stmt: { sql } });
  await admin.json('POST', '/-/volumes', { name: target.volume });
  await execute('CREATE TABLE t (id INTEGER PRIMARY KEY, v TEXT)');
  const mirror = new Map<unknown, ChangeRow>();
  let differences = 0;
  let backtracks = 0;
  let pending: ChangeEvent[] = [];
  const consumer = await new Consumer(target, 'snapshot=true', (event) => {
    if (event !== null && event.kind !== 'commit') return void pending.push(event);
    if (event?.cause === 'backtrack') backtracks += 1;
    for (const change of event === null ? [] : pending) {
      if (!('key' in change)) continue;
      if (mirror.get(change.key.id)?.v !== change.before?.v) differences += 1;
      if (change.after === null) mirror.delete(change.key.id);
      else mirror.set(change.key.id, change.after);
    }
    pending = [];
  }).begun();

  let isWriting = true;
  let commits = 0;
  const writers = Array.from({ length: 4 }, async () => {
    while (isWriting) {
      const sql =
        commits % 5 === 0
          ? 'DELETE FROM t WHERE id = abs(random() % 500)'
          : 'REPLACE INTO t VALUES (abs(random() % 500), hex(randomblob(abs(random() % 3000))))';
      commits += await execute(sql).then(
        () => 1,
        () => sleep(20, 0),
      );
    }
  });
  const afterMoreCommits = (count = commits + COMMITS_BETWEEN_FAULTS) =>
    consumer.until(() => commits >= count);
  // Without this, the pause before a restart would grow to ten seconds.
  const reviving = setInterval(() => own.reviveCompute(), REVIVE_POLL_MS);
  try {
    for (let fault = 0; fault < faults; fault += 2) {
      if (fault > 0 && fault % 20 === 0) context.say(`${fault} of ${faults}…`);
      await afterMoreCommits();
      process.kill(own.pid('compute'), 'SIGKILL');
      await afterMoreCommits();
      // The backtrack must find the stream running again, and undo commits that it has sent.
      const resumedLsn = consumer.lsn;
      const { lsn } = await consumer.until(() => consumer.lsn > resumedLsn);
      await afterMoreCommits();
      await consumer.until(() => consumer.lsn > lsn);
      await admin.json('POST', '/-/volumes/mirrored/backtrack', { to: `lsn:${lsn}` });
    }
    await afterMoreCommits();
  } finally {
    clearInterval(reviving);
    isWriting = false;
    await Promise.all(writers);
  }
  const { lsn } = await newest(target);
  (await consumer.until(() => consumer.lsn >= lsn)).close();
  const { rows } = (await execute('SELECT id, v FROM t')).result;
  const matching = rows.filter(([id, v]) => mirror.get(Number(id?.value))?.v === v?.value).length;
  differences += Math.max(rows.length, mirror.size) - matching;
  const name = `differences between mirror and volume after ${faults} kills and backtracks`;
  return {
    tables: [
      {
        title: 'Mirror',
        head: ['kills', 'backtracks in the stream', 'commits', 'rows at the end', 'differences'],
        rows: [[faults / 2, backtracks, commits, rows.length, differences].map(String)],
      },
    ],
    targets: [{ name, wanted: 0, is: 'at-most', unit: 'rows', found: differences }],
    results: { differences },
  };
}
