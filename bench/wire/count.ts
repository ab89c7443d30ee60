/**
 * Measures the I/O of a steady load of one-row updates: bytes and messages from the compute node to the six
 * storage nodes, and bytes on their disks. Bytes come from the kernel (`/proc`), minus the responses to
 * clients. It also returns the log that the load wrote.
 */
import { TidemarkError } from '../../src/base/errors.ts';
import { measure } from '../contest.ts';
import type { AdminDriver } from '../drivers/admin.ts';
import { WsConnection, type WsTarget } from '../drivers/ws.ts';
import { processIo } from '../process-io.ts';
import type { LoadSettings, OwnCluster } from '../suite.ts';
import { WsClient } from '../ways/ws.ts';
import type { Workload } from '../workloads/workload.ts';
import { BinaryLog } from './binary-log.ts';
import { LogReader } from './log-reader.ts';
import type { CommitLog } from './page-shipping.ts';

export const COPIES = 6;
/** Phases are this many times longer than in other suites, so that they span more than one checkpoint. */
const TIMES_LONGER = 2;

export interface Spent {
  readonly clients: number;
  readonly commits: number;
  readonly networkBytes: number;
  readonly messages: number;
  readonly diskBytes: number;
}

export interface Counted extends Spent {
  readonly log: CommitLog;
  readonly binaryLogBytes: number;
}

export interface Measured {
  readonly own: OwnCluster;
  readonly admin: AdminDriver;
  readonly target: WsTarget;
  readonly load: LoadSettings;
}

export async function count(measured: Measured, workload: Workload, clients: number): Promise<Counted> {
  const { admin, target, load, own } = measured;
  const connections = await Promise.all(
    Array.from({ length: clients }, async () => new WsClient(await WsConnection.open(target))),
  );
  const binaryLog = new BinaryLog();
  const operations = connections.map((client, index) => workload.operation(binaryLog.of(client), index));
  const run = async (durationMs: number): Promise<number> => {
    const crew = { operations, close: () => {} };
    const contender = { name: '', crew: async () => crew };
    return (await measure(contender, clients, { warmUpMs: 0, durationMs })).allOperations;
  };
  const counters = async () => ({
    ...(await processCounters(own, target)),
    repliedBytes: connections.reduce((sum, { connection }) => sum + connection.bytesReceived, 0),
    binaryLogBytes: binaryLog.bytes,
  });
  await run(load.warmUpMs);

  const { clusterId } = await admin.status();
  const { volume, headLsn } = await admin.volume(target.volume);
  const reader = new LogReader({ node: own.nodes[0]!, clusterId, volume, afterLsn: headLsn });
  try {
    const before = await counters();
    const commits = await run(load.durationMs * TIMES_LONGER);
    const after = await counters();
    const log = await reader.readThrough((await admin.volume(target.volume)).headLsn);
    if (log.commits.length !== commits) {
      throw new TidemarkError(
        'INTERNAL',
        `${commits} commits were made, but the log has ${log.commits.length}`,
      );
    }
    const grown = (name: keyof typeof after): number => after[name] - before[name];
    return {
      clients,
      commits,
      networkBytes: grown('writtenBytes') - grown('repliedBytes'),
      messages: grown('messages'),
      diskBytes: grown('diskBytes'),
      log,
      binaryLogBytes: grown('binaryLogBytes'),
    };
  } finally {
    reader.close();
    for (const client of connections) client.close();
  }
}

async function processCounters(own: OwnCluster, target: WsTarget) {
  const compute = processIo(own.pid('compute'));
  const storage = own.nodes.slice(0, COPIES).map(({ nodeId }) => processIo(own.pid(nodeId)));
  if (compute === null || storage.includes(null)) {
    throw new TidemarkError('UNSUPPORTED', 'this system does not count what a process writes (/proc/PID/io)');
  }
  const headers: Record<string, string> =
    target.authToken === null ? {} : { authorization: `Bearer ${target.authToken}` };
  const metrics = await (await fetch(`${target.httpOrigin}/metrics`, { headers })).text();
  return {
    writtenBytes: compute.writtenBytes,
    diskBytes: storage.reduce((sum, one) => sum + one!.diskBytes, 0),
    messages: Number(/^tidemark_append_messages_total (\d+)$/m.exec(metrics)?.[1]),
  };
}
