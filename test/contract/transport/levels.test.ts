/**
 * Tests levels over gRPC (src/level). Nothing of a level reaches a process that does not run at that level or
 * does not support it.
 */
import { afterEach, describe, expect, it, vi } from 'vitest';
import { Bundler } from '../../../src/adapters/grpc/bundles.ts';
import { GrpcStorageNodeClient } from '../../../src/adapters/grpc/client.ts';
import {
  type OutgoingReply,
  type ServerHandlers,
  StorageNodeServer,
} from '../../../src/adapters/grpc/server.ts';
import { isTidemarkError } from '../../../src/base/errors.ts';
import { ProcessLevel, type Completion } from '../../../src/level/process-level.ts';
import type { NodeId, VolumeId } from '../../../src/log/lsn.ts';
import type { AppendRequest } from '../../../src/messages/log.ts';
import { appendReply, appendRequest, StreamLog } from './transport-suite.ts';

const FIRST = 11;
const NEXT = 12;
const OPTIONS = { timeoutMs: 5_000 };
const LIST = { clusterId: '', prefix: '' };

describe('levels between processes', () => {
  const opened: { close(): unknown }[] = [];
  afterEach(async () => {
    for (const one of opened.splice(0).reverse()) await one.close();
  });

  async function startNode(level: ProcessLevel): Promise<{ server: StorageNodeServer; seen: string[] }> {
    const seen: string[] = [];
    const server = await StorageNodeServer.listen(
      '127.0.0.1:0',
      {
        onRequest: (id, { method }) => {
          seen.push(`${method} at ${level.inForce}`);
          const body = method === 'append' ? appendReply(1) : { keys: [], refusal: null };
          server.reply(id, { method, body } as OutgoingReply);
        },
        onAbandoned: () => {},
      },
      level,
    );
    opened.push(server);
    return { server, seen };
  }

  function connect(address: string, level: ProcessLevel): GrpcStorageNodeClient {
    const client = new GrpcStorageNodeClient({ nodeId: 'az1-a' as NodeId, address }, level);
    opened.push(client);
    return client;
  }

  const knows = (highest: number, inForce = FIRST, who = 'compute node c') =>
    new ProcessLevel({ who, highest, inForce });

  it('appends of several volumes keep their order, and share messages', async () => {
    const handlers: ServerHandlers = {
      onRequest: (id, { body }) =>
        server.reply(id, { method: 'append', body: appendReply((body as AppendRequest).vdl) }),
      onAbandoned: () => {},
    };
    const server = await StorageNodeServer.listen('127.0.0.1:0', handlers, knows(FIRST, FIRST, 'node'));
    opened.push(server);
    const log = new StreamLog<'append'>();
    const stream = connect(server.address, knows(FIRST)).openStream('append', log);
    await log.until(log.has('up'));
    const bundled = vi.spyOn(Bundler.prototype, 'add');
    const lsns = Array.from({ length: 300 }, (_, i) => i + 1);
    for (const lsn of lsns) {
      const boxcar = new Uint8Array(lsn % 100 === 50 ? 20_000 : 100);
      stream.send({ ...appendRequest(lsn, boxcar), volume: `volume-${lsn % 3}` as VolumeId });
    }
    await log.until(() => log.replies.length === lsns.length);
    expect(log.replies).toMatchObject(lsns.map((lsn) => appendReply(lsn)));
    expect(bundled.mock.calls.length).toBeGreaterThan(lsns.length);
    bundled.mockRestore();
  });

  it('calls keep their order, and share messages', async () => {
    const seen: number[] = [];
    const handlers: ServerHandlers = {
      onRequest: (id, request) => {
        if (request.method !== 'registerAccept') return;
        const { version, value } = request.body;
        seen.push(version);
        const refusal = { code: 'BEHIND', message: `${version} ${value.length}`, promised: null };
        server.reply(id, { method: 'registerAccept', body: { refusal } } as OutgoingReply);
      },
      onAbandoned: () => {},
    };
    const server = await StorageNodeServer.listen('127.0.0.1:0', handlers, knows(FIRST, FIRST, 'node'));
    opened.push(server);
    const client = connect(server.address, knows(FIRST));
    const bundled = vi.spyOn(Bundler.prototype, 'add');
    const versions = Array.from({ length: 200 }, (_, i) => i);
    // The large values together would exceed the size limit of a message.
    const sizeOf = (version: number): number => (version >= 100 && version < 110 ? 500_000 : 10);
    const register = { clusterId: '', key: 'k', ballot: { number: 1, writerId: 'w' } };
    const replies = await Promise.all(
      versions.map((version) =>
        client.call(
          'registerAccept',
          { ...register, version, value: new Uint8Array(sizeOf(version)) },
          { timeoutMs: 60_000 },
        ),
      ),
    );
    expect(seen).toEqual(versions);
    expect(replies.map(({ refusal }) => refusal?.message)).toEqual(
      versions.map((at) => `${at} ${sizeOf(at)}`),
    );
    expect(bundled).toHaveBeenCalledTimes(190 + 200);
    bundled.mockRestore();
  });

  it('heartbeats share messages, and each gets its reply', async () => {
    const handlers: ServerHandlers = {
      onRequest: (id, { method, body }) => server.reply(id, { method, body } as unknown as OutgoingReply),
      onAbandoned: () => {},
    };
    const server = await StorageNodeServer.listen('127.0.0.1:0', handlers, knows(FIRST, FIRST, 'node'));
    opened.push(server);
    const log = new StreamLog<'heartbeat'>();
    const stream = connect(server.address, knows(FIRST)).openStream('heartbeat', log);
    await log.until(log.has('up'));
    const bundled = vi.spyOn(Bundler.prototype, 'add');
    const sequences = Array.from({ length: 100 }, (_, i) => i + 1);
    for (const sequence of sequences)
      stream.send({ clusterId: '', sequence, computeId: 'c', computeUrl: '', volumes: [], reopening: [] });
    await log.until(() => log.replies.length === sequences.length);
    expect(log.replies.map(({ sequence }) => sequence)).toEqual(sequences);
    expect(bundled).toHaveBeenCalledTimes(sequences.length);
    bundled.mockRestore();
  });

  it('large replies to calls that shared a message stay within the size limit', async () => {
    const body = { keys: Array.from({ length: 100 }, () => 'k'.repeat(4_000)), refusal: null };
    const handlers: ServerHandlers = {
      onRequest: (id) => server.reply(id, { method: 'registerList', body }),
      onAbandoned: () => {},
    };
    const server = await StorageNodeServer.listen('127.0.0.1:0', handlers, knows(FIRST, FIRST, 'node'));
    opened.push(server);
    const client = connect(server.address, knows(FIRST));
    const calls = Array.from({ length: 12 }, () => client.call('registerList', LIST, { timeoutMs: 60_000 }));
    for (const { keys } of await Promise.all(calls)) expect(keys).toHaveLength(100);
  });

  it.each(['call', 'stream'] as const)(
    'a node accepts nothing before its disk has the level: %s',
    async (way) => {
      const keeping: Completion[] = [];
      const own = new ProcessLevel({ who: 'node', highest: NEXT, keep: (_, then) => keeping.push(then) });
      const { server, seen } = await startNode(own);
      const client = connect(server.address, knows(NEXT, NEXT));
      const log = new StreamLog<'append'>();
      let answered: Promise<unknown>;
      if (way === 'call') answered = client.call('registerList', LIST, OPTIONS);
      else {
        const stream = client.openStream('append', log);
        await log.until(log.has('up'));
        stream.send(appendRequest(1));
        answered = log.until(() => log.replies.length === 1);
      }
      while (keeping.length === 0) await new Promise((resolve) => setTimeout(resolve, 5));
      expect(seen).toEqual([]);
      keeping[0]?.(null);
      await answered;
      expect(seen).toEqual([`${way === 'call' ? 'registerList' : 'append'} at ${NEXT}`]);
    },
  );

  it('a level spreads both ways without ending any stream', async () => {
    const { server, seen } = await startNode(knows(NEXT, FIRST, 'node'));
    const [one, other] = [knows(NEXT), knows(NEXT)];
    const log = new StreamLog<'append'>();
    const stream = connect(server.address, other).openStream('append', log);
    await log.until(log.has('up'));
    stream.send(appendRequest(1));
    await log.until(() => log.replies.length === 1);
    one.rise(NEXT, () => {});
    await connect(server.address, one).call('registerList', LIST, OPTIONS);
    expect(other.inForce).toBe(FIRST);
    stream.send(appendRequest(2));
    await log.until(() => log.replies.length === 2);
    expect(other.inForce).toBe(NEXT);
    expect(seen.at(-1)).toBe(`append at ${NEXT}`);
    expect(log.events).toEqual(['up']);
  });

  it('an older process is refused with the reason', async () => {
    const { server, seen } = await startNode(knows(NEXT, NEXT, 'node'));
    const requested = connect(server.address, knows(FIRST)).call('registerList', LIST, OPTIONS);
    await expect(requested).rejects.toSatisfy(
      (error) =>
        isTidemarkError(error, 'WRONG_FORMAT') &&
        error.message.includes('compute node c supports only level 11') &&
        error.nextStep !== undefined,
    );
    expect(seen).toEqual([]);
  });

  it('a release before 0.9.0 is refused in both directions, with the upgrade step and one warning', async () => {
    const step = /release before 0\.9\.0.*Stop all processes of all regions.*`tidemark upgrade`/;
    const warnings: string[] = [];
    const own = new ProcessLevel({ who: 'node', warn: (message) => warnings.push(message) });
    const old = knows(FIRST - 1, FIRST - 1, 'old');
    // An old release has no objection to a newer one.
    vi.spyOn(old, 'whyIncompatible').mockReturnValue(null);
    for (const [callee, caller] of [
      [own, old],
      [old, own],
    ] as const) {
      const { server, seen } = await startNode(callee);
      await expect(connect(server.address, caller).call('registerList', LIST, OPTIONS)).rejects.toThrow(step);
      expect(seen).toEqual([]);
    }
    expect(warnings).toEqual([expect.stringMatching(step)]);
  });

  it('a process of 0.9.0 that is below level 11 rises before it takes a message', async () => {
    const { server, seen } = await startNode(knows(FIRST, FIRST - 1, 'node'));
    await connect(server.address, knows(FIRST)).call('registerList', LIST, OPTIONS);
    expect(seen).toEqual([`registerList at ${FIRST}`]);

    const restarted = knows(FIRST, 1);
    const { server: today } = await startNode(knows(FIRST, FIRST, 'node'));
    await connect(today.address, restarted).call('registerList', LIST, OPTIONS);
    expect(restarted.inForce).toBe(FIRST);
  });

  it('an older node receives nothing from a process at a higher level', async () => {
    const { server, seen } = await startNode(knows(FIRST, FIRST, 'node'));
    const client = connect(server.address, knows(NEXT, NEXT));
    await expect(client.call('registerList', LIST, OPTIONS)).rejects.toSatisfy(
      (error) =>
        isTidemarkError(error, 'WRONG_FORMAT') && error.message.includes('node supports only level 11'),
    );
    const log = new StreamLog<'append'>();
    const stream = client.openStream('append', log);
    await new Promise((resolve) => setTimeout(resolve, 200));
    expect([stream.isUp, log.events, seen]).toEqual([false, [], []]);
  });

  it('streams with older processes end when the level rises', async () => {
    const level = knows(NEXT, FIRST, 'node');
    const { server } = await startNode(level);
    const [old, young] = [new StreamLog<'append'>(), new StreamLog<'append'>()];
    connect(server.address, knows(FIRST, FIRST, 'the old one')).openStream('append', old);
    connect(server.address, knows(NEXT)).openStream('append', young);
    await old.until(old.has('up'));
    await young.until(young.has('up'));
    expect(server.olderProcesses).toEqual([{ name: 'the old one', host: '127.0.0.1', highestLevel: FIRST }]);
    level.rise(NEXT, () => {});
    await old.until(old.has('down'));
    expect(young.events).toEqual(['up']);

    const own = knows(NEXT);
    const { server: second } = await startNode(knows(FIRST, FIRST, 'node'));
    const left = new StreamLog<'append'>();
    connect(second.address, own).openStream('append', left);
    await left.until(left.has('up'));
    own.rise(NEXT, () => {});
    await left.until(left.has('down'));
  });
});
