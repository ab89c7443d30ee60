import type { IncomingMessage } from 'node:http';
import { connect } from 'node:net';
import { PassThrough } from 'node:stream';
import { expect, it } from 'vitest';
import { ROUTE_TABLE } from '../../../../../compute-node/main/route-table.ts';
import { adminHandler } from '../../../../../compute-node/server/admin/handler.ts';
import { readJson } from '../../../../../compute-node/server/admin/http.ts';
import type { ImportFile } from '../../../../../compute-node/engine/api.ts';
import type { ComputeNode } from '../../../../../compute-node/node.ts';
import { peerHeaders } from '../../../../../compute-node/peers/peer-key.ts';
import { httpPrimaryAccess } from '../../../../../compute-node/timelines/primary-access.ts';
import { TidemarkError } from '../../../../../src/base/errors.ts';
import { parsePointInTime } from '../../../../../src/timeline/point-in-time.ts';
import { RunningOperations } from '../../../../../compute-node/operations/running-operations.ts';
import { nodeClock } from '../../../../../src/adapters/clock.ts';
import { startTestServer } from '../../../../support/clients/hrana-server.ts';
import { PeerAgents } from '../../../../../src/adapters/tls/agents.ts';
import { memoryBlocks } from '../../../../support/compute/memory-blocks.ts';

const requestOf = (): PassThrough & IncomingMessage =>
  Object.assign(new PassThrough(), { headers: {} }) as unknown as PassThrough & IncomingMessage;

const identity = { computeId: 'c1', version: '0', url: '', uptimeMs: 0 };

it('decodes a character that arrives in two chunks', async () => {
  const request = requestOf();
  const read = readJson(request);
  const bytes = Buffer.from('{"name":"é"}');
  const half = bytes.indexOf('é') + 1;
  request.write(bytes.subarray(0, half));
  await new Promise(setImmediate);
  request.end(bytes.subarray(half));
  expect(await read).toEqual({ name: 'é' });
});

it('reports that a body is too large once the client has sent all of it', async () => {
  const server = await startTestServer({
    admin: adminHandler(ROUTE_TABLE, { timelines: {}, blocks: memoryBlocks() } as ComputeNode, identity),
  });
  const socket = connect(server.server.port, '127.0.0.1');
  const body = Buffer.alloc(20_000_000, ' ');
  socket.write(`POST /-/volumes HTTP/1.1\r\nhost: x\r\ncontent-length: ${body.length}\r\n\r\n`);
  await new Promise((resolve) => socket.write(body, resolve));
  const response = String(await new Promise((resolve) => socket.once('data', resolve)));
  expect(response).toContain('HTTP/1.1 413');
  expect(response).toContain('TOO_LARGE');
  socket.destroy();
  await server.close();
});

it('describes a malformed request in JSON', async () => {
  const server = await startTestServer();
  const socket = connect(server.server.port, '127.0.0.1');
  socket.write('\x16\x03\x01garbage\r\n\r\n');
  let response = '';
  for await (const chunk of socket) response += chunk;
  expect(response).toContain('HTTP/1.1 400');
  expect(JSON.parse(response.slice(response.indexOf('\r\n\r\n')))).toMatchObject({ code: 'BAD_REQUEST' });
  await server.close();
});

it('lets an upload take as long as its bytes keep coming, and no other request', async () => {
  const received: number[] = [];
  const created = { name: 'new', volume: 'id' };
  let named: object | null = null;
  const node = {
    directory: { lookup: async () => named },
    runningOperations: new RunningOperations(nodeClock, 'test'),
    createVolume: async () => {
      named = created;
      return created;
    },
    features: {
      import: {
        open: async ({ scratch }: ImportFile) => {
          received.push(scratch?.sizeBytes ?? 0);
          return { pages: 0, notes: [], close: async () => {} };
        },
      },
    },
    volume: async () => ({ log: created, engine: { importDatabase: async () => ({ pages: 1, lsn: 1 }) } }),
  };
  const admin = adminHandler(
    ROUTE_TABLE,
    { timelines: {}, blocks: memoryBlocks(), ...node } as unknown as ComputeNode,
    identity,
  );
  const server = await startTestServer({ admin, hranaLimits: { receiveRequestMs: 1_000 } });
  const send = async (head: string): Promise<string> => {
    const socket = connect(server.server.port, '127.0.0.1');
    let response = '';
    socket.on('data', (chunk) => {
      response += chunk;
    });
    socket.write(`${head} HTTP/1.1\r\nhost: x\r\nconnection: close\r\ncontent-length: 80\r\n\r\n`);
    for (let i = 0; i < 80 && response === ''; i++) {
      socket.write('1');
      await new Promise((resolve) => setTimeout(resolve, 50));
    }
    await expect.poll(() => response).not.toBe('');
    socket.destroy();
    return response;
  };
  expect(await send('PUT /-/volumes/main/database')).toContain('HTTP/1.1 200');
  expect(received).toEqual([80]);
  expect(await send('POST /-/volumes')).toContain('HTTP/1.1 408');
  await server.close();
});

it("creates no volume for a refused file, and uses the sender's name for the file", async () => {
  const made: string[] = [];
  const node = {
    timelines: {},
    runningOperations: new RunningOperations(nodeClock, 'test'),
    directory: { lookup: async () => null },
    createVolume: async (name: string) => void made.push(name),
    features: {
      import: {
        open: async ({ name }: ImportFile) => {
          throw new TidemarkError('UNSUPPORTED', `${name} cannot be used here`);
        },
      },
    },
  };
  const server = await startTestServer({
    admin: adminHandler(
      ROUTE_TABLE,
      Object.assign(node, { blocks: memoryBlocks() }) as unknown as ComputeNode,
      identity,
    ),
  });
  const response = await fetch(`${server.url}/-/volumes/new/database?file=my%20phone.db`, {
    method: 'PUT',
    body: 'x',
  });
  expect(response.ok).toBe(false);
  expect(await response.json()).toMatchObject({ message: 'my phone.db cannot be used here' });
  expect(made).toEqual([]);
  await server.close();
});

it.each([
  ['the next incarnation', { incarnation: 'c2~00000002', secret: 'ours' }],
  ['another compute node', { incarnation: 'c1~00000001', secret: 'ours' }],
  ['a node of another cluster', { incarnation: 'c2~00000001', secret: 'theirs' }],
])('reports a primary as unavailable if %s has its address', async (_, member) => {
  const server = await startTestServer({ member });
  const requested = httpPrimaryAccess({
    headersFor: async (incarnation) => peerHeaders('ours', incarnation),
    agents: new PeerAgents(null),
  }).backtrack({ computeId: 'c2~00000001', url: server.url, ageMs: 0 }, 'main', parsePointInTime('-5m'));
  await expect(requested).rejects.toMatchObject({
    code: 'UNAVAILABLE',
    message: expect.stringMatching(/expected compute node c2~00000001 at .+, but reached another/),
    nextStep: expect.stringContaining('--advertise-url'),
  });
  await server.close();
});
