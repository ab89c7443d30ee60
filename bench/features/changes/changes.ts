/** Measures a change stream: its cost to writers, its delay, and its speed in the past. It also times a search of the log. */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { get, type IncomingMessage } from 'node:http';
import { createInterface } from 'node:readline';
import { Readable } from 'node:stream';
import { promisify } from 'node:util';
import type { ChangeEvent } from '../../../compute-node/features/changes/format/events.ts';
import type { WsTarget } from '../../drivers/ws.ts';
import { TABLE } from '../../imported-table.ts';
import { COMMITS_PER_SECOND, measureLag } from '../../lag.ts';
import { request } from '../../many-volumes.ts';
import { LIKE_UP, ownCluster } from '../../own-cluster.ts';
import { comparePairs } from '../../pairs.ts';
import type { Suite } from '../../suite.ts';
import { atLeast, atMost } from '../../target.ts';
import { Timings } from '../../timings.ts';
import { wsWay } from '../../ways/ws.ts';
import { updates } from '../../workloads/update.ts';
import { prepareWorkload, workloadContender } from '../../workloads/workload.ts';

const UPDATES = updates(TABLE, 10_000);
const CLIENTS = 64;
const DELAY = `delay at ${COMMITS_PER_SECOND} commits/s`;
const CATCH_UP = 'reading those commits again, from page history';
const SEARCH = 'tidemark log, for one DELETE before those commits';

export const changes: Suite = {
  name: 'changes',
  about: "a change stream's cost, delay and catch-up rate; a search of the log",
  run: async (context) => {
    const why = 'this suite cannot choose the process layout of a cluster at --url';
    const { own, target, admin } = await ownCluster(context, why, LIKE_UP);
    const [alone, followed] = [
      { ...target, volume: 'alone' },
      { ...target, volume: 'followed' },
    ];
    for (const { volume } of [alone, followed]) await admin.json('POST', '/-/volumes', { name: volume });
    for (const volume of [target, alone, followed]) await prepareWorkload(UPDATES, wsWay(volume));
    context.say('Measuring the cost to writers…');
    const consumer = (await changedIds(followed, '')).forEach(() => {});
    consumer.catch(() => 'The stream ends with the cluster.');
    const { share } = await comparePairs(
      { off: workloadContender(UPDATES, wsWay(alone)), on: workloadContender(UPDATES, wsWay(followed)) },
      { clients: CLIENTS, turn: context.load, warmUpPairs: context.load.rounds, pairs: context.load.rounds },
    );

    await request(target, `DELETE FROM ${TABLE} WHERE id = 1`);
    const from = `from=lsn:${(await admin.volume(target.volume)).vdl}`;
    const timings = new Timings();
    const live = await changedIds(target, from);
    const commits = await measureLag(context, timings, DELAY, wsWay(target), () => live);
    await admin.settled();
    await timings.time(CATCH_UP, async () => (await changedIds(target, from)).take(commits).toArray());
    const args = ['log', 'main', '--table', TABLE, '--kind', 'delete', '--url', target.httpOrigin];
    const { stdout } = await timings.time(SEARCH, () =>
      promisify(execFile)(process.execPath, [own.commandPath, ...args]),
    );
    if (!stdout.includes('1 deleted')) throw new Error(`tidemark log did not list the DELETE: ${stdout}`);
    return timings.outcome('A change stream', [
      atLeast('commit rate with one consumer, relative to none', 0.85, '×', share),
      atMost(`${DELAY}, p99`, 50, 'ms', timings.p99Ms(DELAY)),
      atMost(SEARCH, 3_000, 'ms', timings.medianMs(SEARCH)),
    ]);
  },
};

/** Opens a change stream, and returns the id of each changed row as a list of one. */
async function changedIds({ httpOrigin, volume }: WsTarget, query: string): Promise<Readable> {
  const url = `${httpOrigin}/-/volumes/${volume}/changes?${query}`;
  const [response] = (await once(get(url, { agent: false }), 'response')) as [IncomingMessage];
  if (response.statusCode !== 200) throw new Error(`the change stream has status ${response.statusCode}`);
  return Readable.from(createInterface({ input: response }))
    .map((line: string) => JSON.parse(line) as ChangeEvent)
    .flatMap((event: ChangeEvent) => ('key' in event ? [[Number(event.after?.id)]] : []))
    .once('close', () => response.destroy());
}
