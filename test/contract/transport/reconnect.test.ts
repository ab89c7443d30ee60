/** A storage node that is back is used again, whatever became of the attempts to connect while it was away. */
import dns from 'node:dns';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { StorageLinks } from '../../../compute-node/cluster/io/storage-links.ts';
import { nodeClock } from '../../../src/adapters/clock.ts';
import { GrpcStorageNodeClient } from '../../../src/adapters/grpc/client.ts';
import { type OutgoingReply, StorageNodeServer } from '../../../src/adapters/grpc/server.ts';
import { createLogger, silentLogger } from '../../../src/adapters/logger.ts';
import { nodeTimers } from '../../../src/adapters/timers.ts';
import { Tls } from '../../../src/adapters/tls/tls.ts';
import { DEFAULT_DEADLINES } from '../../../src/base/deadlines.ts';
import { ProcessLevel, storageNodeName } from '../../../src/level/process-level.ts';
import type { NodeId } from '../../../src/log/lsn.ts';
import { newCa, signedBy, writeTlsFiles } from '../../support/network/certificates.ts';

const nodeId = 'az1-a' as NodeId;
const root = mkdtempSync(join(tmpdir(), 'tidemark-reconnect-'));
afterAll(() => rmSync(root, { recursive: true }));
const ca = newCa();
const mutual = await Tls.open(writeTlsFiles(root, signedBy(ca), [ca]), silentLogger);
mutual.close();

/** Starts a node behind a proxy, which treats the next connections as `fates` says, and passes all later ones on. */
async function rig(
  tls: Tls | null,
  fates: ('reset' | 'ignore')[],
  { host = '127.0.0.1', factor = 0.25, target = {} } = {},
) {
  const server: StorageNodeServer = await StorageNodeServer.listen(
    '127.0.0.1:0',
    {
      onRequest: (id, { method }) => {
        if (method === 'registerList')
          server.reply(id, { method, body: { keys: [nodeId], refusal: null } } as OutgoingReply);
      },
      onAbandoned: () => {},
    },
    new ProcessLevel({ who: storageNodeName(nodeId) }),
    tls,
  );
  const ignored: Socket[] = [];
  const passed: Socket[] = [];
  const proxy = createServer((outer) => {
    outer.on('error', () => undefined);
    const fate = fates.shift();
    if (fate === 'reset') return outer.resetAndDestroy();
    if (fate === 'ignore') return ignored.push(outer.resume());
    const inner = connect(Number(server.address.split(':')[1]), '127.0.0.1').on('error', () =>
      outer.destroy(),
    );
    return passed.push(outer.pipe(inner).pipe(outer), inner);
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  const address = `${host}:${(proxy.address() as AddressInfo).port}`;
  const client = new GrpcStorageNodeClient({ nodeId, address, ...target }, undefined, tls, {
    ...DEFAULT_DEADLINES,
    factor,
  });
  const cut = (): void => {
    for (const socket of passed.splice(0)) socket.destroy();
  };
  onTestFinished(() => {
    client.close();
    cut();
    proxy.close();
    return server.close();
  });
  /** Makes the open connections drop everything, and returns their ends at the client's side. */
  const silence = (): Socket[] => {
    for (const socket of passed) socket.unpipe().resume();
    return passed.filter((_, index) => index % 2 === 0);
  };
  const outcomeWithin = (timeoutMs: number): Promise<string> =>
    client.call('registerList', { clusterId: '', prefix: '' }, { timeoutMs }).then(
      () => 'ok',
      ({ message }: Error) => message,
    );
  return { client, ignored, cut, silence, outcomeWithin, outcome: () => outcomeWithin(60_000) };
}

describe.each([
  ['without', null],
  ['with', mutual],
])('%s TLS', (_, tls) => {
  it.each([[['ignore']], [['reset', 'ignore']]] as const)(
    'connects after %j, and leaves no socket behind',
    async (fates) => {
      const { ignored, outcome } = await rig(tls, [...fates]);
      await expect.poll(outcome).toBe('ok');
      await expect.poll(() => ignored.map(({ closed }) => closed)).toEqual([true]);
    },
  );

  it('discards a silent connection after timeouts, if it has only rare pings', async () => {
    const { silence, outcome, outcomeWithin } = await rig(tls, [], { target: { onlyCalls: true } });
    await expect.poll(outcome).toBe('ok');
    const silenced = silence();
    expect(await outcomeWithin(40)).toContain('no response');
    await expect.poll(() => outcomeWithin(1_000)).toBe('ok');
    await expect.poll(() => silenced.filter(({ closed }) => !closed)).toEqual([]);
  });
});

it('looks the name up again, and keeps its address while the name server is silent', async () => {
  const fates: 'ignore'[] = [];
  const { outcome, cut } = await rig(null, fates, { host: 'az1.test' });
  let respond = (then: (...args: unknown[]) => void): void =>
    then(Object.assign(new Error('unknown'), { code: 'ENOTFOUND' }));
  const lookup = vi
    .spyOn(dns, 'lookup')
    .mockImplementation(((_host: string, _options: object, then: () => void) =>
      setImmediate(respond, then)) as never);
  onTestFinished(() => lookup.mockRestore());
  await expect.poll(outcome).toContain('its host name cannot be resolved');
  respond = (then) => then(null, [{ address: '::1', family: 6 }]);
  await expect.poll(outcome).toContain('::1');
  respond = (then) => then(null, [{ address: '127.0.0.1', family: 4 }]);
  await expect.poll(outcome).toBe('ok');

  respond = () => undefined;
  lookup.mockClear();
  fates.push('ignore', 'ignore');
  cut();
  await expect.poll(outcome).toBe('ok');
  expect(lookup).toHaveBeenCalledOnce();
});

it('logs the loss and the return of a node once each', async () => {
  const fates: 'reset'[] = [];
  const { client, cut } = await rig(null, fates, { factor: 4 });
  const lines: string[] = [];
  const links = new StorageLinks({
    clients: new Map([[nodeId, client]]),
    clusterId: '',
    computeId: 'c1',
    computeUrl: '',
    clock: nodeClock,
    timers: nodeTimers,
    logger: createLogger({ level: 'info', write: (line) => void lines.push(line) }),
  });
  onTestFinished(() => links.close());
  await expect.poll(() => links.isConnected(nodeId)).toBe(true);
  fates.push('reset', 'reset', 'reset');
  cut();
  await expect
    .poll(() => lines)
    .toEqual([
      expect.stringMatching(/lost the connection.*az1-a/),
      expect.stringMatching(/connected again.*az1-a.*awayMs/),
    ]);
});
