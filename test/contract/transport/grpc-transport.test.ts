import { connect as connectHttp2 } from 'node:http2';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { Client, credentials } from '@grpc/grpc-js';
import { describe, expect, it } from 'vitest';
import { GrpcStorageNodeClient } from '../../../src/adapters/grpc/client.ts';
import { headOf } from '../../../src/adapters/grpc/handshake.ts';
import {
  type OutgoingReply,
  type ServerHandlers,
  StorageNodeServer,
} from '../../../src/adapters/grpc/server.ts';
import { isTidemarkError } from '../../../src/base/errors.ts';
import { MIB } from '../../../src/base/limits.ts';
import { ProcessLevel } from '../../../src/level/process-level.ts';
import type { NodeId } from '../../../src/log/lsn.ts';
import {
  type Reply,
  appendReply,
  appendRequest,
  EPOCH,
  PG,
  StreamLog,
  type TransportUnderTest,
  transportSuite,
  VOLUME,
} from './transport-suite.ts';
import { scaledDeadlines } from '../../../src/base/deadlines.ts';

interface GrpcUnderTest extends TransportUnderTest {
  readonly address: string;
  server(): StorageNodeServer;
}

async function startGrpc(response: Reply): Promise<GrpcUnderTest> {
  let abandoned = 0;
  const listen = async (address: string): Promise<StorageNodeServer> => {
    const handlers = {
      onRequest: (id, request) => {
        const body = response(request.method, request.body);
        if (body !== undefined) server.reply(id, { method: request.method, body } as OutgoingReply);
      },
      onAbandoned: () => void abandoned++,
    } satisfies ServerHandlers;
    const server = await StorageNodeServer.listen(address, handlers, new ProcessLevel({ who: 'node' }));
    return server;
  };
  let server = await listen('127.0.0.1:0');
  const { address } = server;
  const client = new GrpcStorageNodeClient({ nodeId: 'az1-a' as NodeId, address });
  return {
    client,
    address,
    server: () => server,
    abandoned: () => abandoned,
    stopNode: () => server.close(),
    restartNode: async () => {
      server = await listen(address);
    },
    close: async () => {
      client.close();
      await server.close();
    },
  };
}

transportSuite('gRPC', startGrpc);

/** Sends raw bytes as a message of `method`, and returns the status with which the server ends the call. */
function sendRaw(address: string, method: string, isStream: boolean, bytes: Uint8Array): Promise<number> {
  const client = new Client(address, credentials.createInsecure());
  const raw = (value: Buffer): Buffer => value;
  const path = `/tidemark.v1.StorageNode/${method}`;
  const head = headOf(new ProcessLevel({ who: 'a raw client' }));
  return new Promise<number>((resolve) => {
    if (isStream) {
      const call = client.makeBidiStreamRequest<Buffer, Buffer>(path, raw, raw, head);
      call.on('error', (error: Error & { code?: number }) => resolve(error.code ?? -1));
      call.on('data', () => resolve(0));
      call.write(Buffer.from(bytes));
    } else {
      client.makeUnaryRequest<Buffer, Buffer>(path, raw, raw, Buffer.from(bytes), {}, (error) =>
        resolve(error?.code ?? 0),
      );
    }
  }).finally(() => client.close());
}

describe('gRPC adapter', () => {
  const INVALID_ARGUMENT = 3;
  const RESOURCE_EXHAUSTED = 8;

  it('multiplies the timeout of a call by the deadline factor', async () => {
    const node = await startGrpc(() => undefined);
    const client = new GrpcStorageNodeClient({ address: node.address }, undefined, null, scaledDeadlines(3));
    try {
      await expect(client.call('status', { clusterId: '' }, { timeoutMs: 20 })).rejects.toThrow(/ 60 ms/);
    } finally {
      client.close();
      await node.close();
    }
  });

  it('refuses what is not protobuf, and goes on serving others', async () => {
    const node = await startGrpc((_, request) => appendReply((request as { vdl?: number }).vdl ?? 0));
    try {
      const log = new StreamLog<'append'>();
      const stream = node.client.openStream('append', log);
      await log.until(log.has('up'));
      const garbage = Uint8Array.from({ length: 64 }, (_, index) => (index * 37 + 255) & 0xff);
      expect(await sendRaw(node.address, 'Append', true, garbage)).toBe(INVALID_ARGUMENT);
      expect(await sendRaw(node.address, 'Fence', false, garbage)).toBe(INVALID_ARGUMENT);
      // The protobuf is well-formed, but it lacks the epoch that every append must carry.
      expect(await sendRaw(node.address, 'Append', true, new Uint8Array([0x12, 1, 0x61]))).toBe(
        INVALID_ARGUMENT,
      );
      expect(await sendRaw(node.address, 'Fence', false, new Uint8Array(0))).toBe(INVALID_ARGUMENT);
      stream.send(appendRequest(5));
      await log.until(() => log.replies.length === 1);
      expect(log.events).toEqual(['up']);
    } finally {
      await node.close();
    }
  });

  it('refuses numbers JavaScript cannot hold, page 0 and invalid volume ids', async () => {
    const node = await startGrpc(() => appendReply(1));
    const call = (over: object): Promise<unknown> =>
      node.client.call(
        'fence',
        { clusterId: '', volume: VOLUME, pg: PG, epoch: EPOCH, configVersion: 1, ...over },
        { timeoutMs: 5_000 },
      );
    try {
      const isBadRequest = (error: unknown): boolean => isTidemarkError(error, 'BAD_REQUEST');
      await expect(call({ epoch: { number: 2 ** 60, writerId: 'a' } })).rejects.toSatisfy(isBadRequest);
      await expect(call({ volume: '../../etc' })).rejects.toSatisfy(isBadRequest);
      await expect(call({ volume: '' })).rejects.toSatisfy(isBadRequest);
      await expect(call({ clusterId: 'x'.repeat(5_000) })).rejects.toSatisfy(isBadRequest);
    } finally {
      await node.close();
    }
  });

  it('refuses a message past the limit on either side without harm to the connection', async () => {
    const node = await startGrpc((_, request) => appendReply((request as { vdl?: number }).vdl ?? 0));
    try {
      const tooLarge = node.client.call(
        'registerAccept',
        { clusterId: '', key: 'k', ballot: EPOCH, version: 1, value: new Uint8Array(8 * 1024 * 1024) },
        { timeoutMs: 5_000 },
      );
      await expect(tooLarge).rejects.toSatisfy((error) => isTidemarkError(error, 'TOO_LARGE'));
      const bytes = new Uint8Array(6 * 1024 * 1024);
      expect(await sendRaw(node.address, 'Append', true, bytes)).toBe(RESOURCE_EXHAUSTED);
      const log = new StreamLog<'append'>();
      const stream = node.client.openStream('append', log);
      await log.until(log.has('up'));
      stream.send(appendRequest(5));
      await log.until(() => log.replies.length === 1);
    } finally {
      await node.close();
    }
  });

  it('does not deliver a malformed reply', async () => {
    const node = await startGrpc((method) =>
      method === 'append'
        ? { ...appendReply(1), epoch: null as never }
        : { ...appendReply(1), scl: (2 ** 60) as never },
    );
    try {
      await expect(
        node.client.call(
          'install',
          {
            clusterId: '',
            volume: VOLUME,
            epoch: EPOCH,
            manifest: new Uint8Array(),
            retention: new Uint8Array(),
            pg: PG,
          },
          { timeoutMs: 5_000 },
        ),
      ).rejects.toSatisfy((error) => isTidemarkError(error, 'CORRUPT'));
      const log = new StreamLog<'append'>();
      const stream = node.client.openStream('append', log);
      await log.until(log.has('up'));
      stream.send(appendRequest(1));
      await log.until(log.has('down'));
      expect(log.replies).toEqual([]);
      stream.close();
    } finally {
      await node.close();
    }
  });

  it('holds appends back while paused, and nothing else', async () => {
    const node = await startGrpc((method, request) =>
      method === 'append' ? appendReply((request as { vdl: number }).vdl) : { keys: ['k'], refusal: null },
    );
    try {
      const log = new StreamLog<'append'>();
      const stream = node.client.openStream('append', log);
      await log.until(log.has('up'));
      node.server().pauseAppends();
      for (let lsn = 1; lsn <= 200; lsn++) stream.send(appendRequest(lsn));
      const list = await node.client.call(
        'registerList',
        { clusterId: '', prefix: '' },
        { timeoutMs: 5_000 },
      );
      expect(list.keys).toEqual(['k']);
      await new Promise((resolve) => setTimeout(resolve, 100));
      expect(log.replies.length).toBeLessThan(200);
      node.server().resumeAppends();
      await log.until(() => log.replies.length === 200);
    } finally {
      await node.close();
    }
  });

  it('fails one call when its response is too large, and no other', async () => {
    const node = await startGrpc((method) =>
      method === 'registerList'
        ? { keys: Array.from({ length: 1_500 }, () => 'k'.repeat(4_000)), refusal: null }
        : undefined,
    );
    try {
      const other = node.client.call(
        'registerScan',
        { clusterId: '', prefix: '', after: '', maxBytes: 1_000 },
        { timeoutMs: 500 },
      );
      const large = node.client.call('registerList', { clusterId: '', prefix: '' }, { timeoutMs: 5_000 });
      await Promise.all([
        expect(large).rejects.toSatisfy((error) => isTidemarkError(error, 'TOO_LARGE')),
        expect(other).rejects.toSatisfy((error) => isTidemarkError(error, 'TIMEOUT')),
      ]);
    } finally {
      await node.close();
    }
  });

  it('delivers no abandoned calls to a node that was frozen', async () => {
    const served: string[] = [];
    const node = await startGrpc((method) => {
      served.push(method);
      return { keys: ['k'], refusal: null };
    });
    // This imitates a frozen process: the kernel accepts its connections, and nothing reads them.
    const accepted: Socket[] = [];
    const frozen = createServer({ pauseOnConnect: true }, (socket) => accepted.push(socket));
    await new Promise<void>((resolve) => frozen.listen(0, '127.0.0.1', resolve));
    const { port } = frozen.address() as AddressInfo;
    const client = new GrpcStorageNodeClient({ nodeId: 'az1-a' as NodeId, address: `127.0.0.1:${port}` });
    const list = (timeoutMs: number) =>
      client.call('registerList', { clusterId: '', prefix: '' }, { timeoutMs });
    try {
      for (let i = 0; i < 20; i++)
        await expect(list(20)).rejects.toSatisfy((error) => isTidemarkError(error));
      // The timeout is longer than a stream may take to connect.
      await expect(list(10_000)).rejects.toSatisfy((error) => isTidemarkError(error, 'UNAVAILABLE'));
      const [host = '', target = ''] = node.address.split(':');
      const thaw = (socket: Socket): void => {
        const inner = connect(Number(target), host);
        for (const [from, to] of [
          [socket, inner],
          [inner, socket],
        ] as const) {
          from.on('error', () => to.destroy());
          from.on('close', () => to.destroy());
          from.pipe(to);
        }
      };
      for (const socket of accepted) thaw(socket);
      frozen.on('connection', thaw);
      expect((await list(10_000)).keys).toEqual(['k']);
      expect(served).toEqual(['registerList']);
    } finally {
      client.close();
      for (const socket of accepted) socket.destroy();
      frozen.close();
      await node.close();
    }
  });

  it('offers any client a window of 4 MiB, per stream and per connection', async () => {
    const node = await startGrpc(() => undefined);
    const session = connectHttp2(`http://${node.address}`);
    try {
      const offered = () => ({
        ofStream: session.remoteSettings?.initialWindowSize,
        ofConnection: session.state.remoteWindowSize,
      });
      await expect.poll(offered).toEqual({ ofStream: 4 * MIB, ofConnection: 4 * MIB });
    } finally {
      session.destroy();
      await node.close();
    }
  });

  it('says that a port is taken', async () => {
    const node = await startGrpc(() => undefined);
    try {
      const second = StorageNodeServer.listen(
        node.address,
        { onRequest: () => {}, onAbandoned: () => {} },
        new ProcessLevel({ who: 'node' }),
      );
      await expect(second).rejects.toSatisfy(
        (error) => isTidemarkError(error, 'IN_USE') && error.nextStep !== undefined,
      );
    } finally {
      await node.close();
    }
  });
});
