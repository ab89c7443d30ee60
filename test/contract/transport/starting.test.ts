/** A storage node that is still reading its store responds on its port, but no client treats it as ready. */
import { afterEach, expect, it } from 'vitest';
import { awaitStorage } from '../../../compute-node/server/await-storage.ts';
import { GrpcStorageNodeClient } from '../../../src/adapters/grpc/client.ts';
import {
  listenWhileStarting,
  type StartingServer,
  startProgressOf,
} from '../../../src/adapters/grpc/starting-server.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import type { NodeId } from '../../../src/log/lsn.ts';
import { StreamLog } from './transport-suite.ts';

const nodeId = 'az1-a' as NodeId;
let server: StartingServer | null = null;
afterEach(() => server?.close());

async function start(): Promise<GrpcStorageNodeClient> {
  server = await listenWhileStarting('127.0.0.1:0', () => ({ doneBytes: 40, totalBytes: 100 }));
  return new GrpcStorageNodeClient({ nodeId, address: server.address });
}

it('reports its progress as the reason why it is unavailable', async () => {
  const client = await start();
  const requested = client
    .call('status', { clusterId: '' }, { timeoutMs: 5_000 })
    .catch((error: unknown) => error);
  const error = (await requested) as TidemarkError;
  expect(error).toMatchObject({
    code: 'UNAVAILABLE',
    message: 'storage node az1-a: it is starting, 40 % of its store has been read',
  });
  expect(startProgressOf(error)).toEqual({ doneBytes: 40, totalBytes: 100 });
  expect(startProgressOf(new TidemarkError('UNAVAILABLE', 'of another kind'))).toBeNull();
  client.close();
});

it('does not let any stream connect', async () => {
  const client = await start();
  const log = new StreamLog<'append'>();
  const stream = client.openStream('append', log);
  await new Promise((resolve) => setTimeout(resolve, 300));
  expect(log.events).toEqual([]);
  stream.close();
  client.close();
});

it('is waited for by compute nodes, unlike one that is down', async () => {
  await start();
  const nodes = [{ nodeId, az: 'az1', address: server!.address }];
  const noQuorum = new TidemarkError('NO_QUORUM', 'no node responds');
  const waited: string[] = [];
  let attempts = 0;
  const attempt = async (): Promise<string> => {
    attempts += 1;
    if (attempts === 1) throw noQuorum;
    return 'open';
  };
  expect(await awaitStorage(nodes, attempt, (who) => waited.push(who))).toBe('open');
  expect(waited).toEqual(['storage nodes are starting: az1-a 40 %']);
  server!.close();
  await expect(
    awaitStorage(
      nodes,
      () => Promise.reject(noQuorum),
      () => {},
    ),
  ).rejects.toBe(noQuorum);
});
