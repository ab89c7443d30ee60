/**
 * Tests the storage node's driver with a scripted core: the order of effects, what waits for what, and how it
 * stops.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { nodeClock } from '../../../../src/adapters/clock.ts';
import { nodeCrc32 } from '../../../../src/adapters/crc32.ts';
import type { OutgoingReply } from '../../../../src/adapters/grpc/server.ts';
import { createLogger, silentLogger } from '../../../../src/adapters/logger.ts';
import { nodeTimers } from '../../../../src/adapters/timers.ts';
import { AssertionError } from '../../../../src/base/assert.ts';
import type { KvOp, KvRange, KvStore } from '../../../../src/env/env.ts';
import type { NodeId, VolumeId } from '../../../../src/log/lsn.ts';
import type { DiskSpace } from '../../../../src/messages/status.ts';
import type { StorageNodeClient } from '../../../../src/messages/transport.ts';
import { Journal } from '../../../../storage-node/adapters/journal.ts';
import { type JournalWrites, SECTOR_BYTES } from '../../../../storage-node/adapters/journal-disk.ts';
import type {
  CoreEffect,
  CoreEvent,
  DiskFreeSpace,
  DurableOp,
} from '../../../../storage-node/core/api/effects.ts';
import { DEFAULT_CORE_LIMITS } from '../../../../storage-node/core/api/limits.ts';
import { type Core, StorageNodeDriver } from '../../../../storage-node/driver/driver.ts';
import { JobScheduler } from '../../../../storage-node/driver/jobs/scheduler.ts';
import { StoreWriter } from '../../../../storage-node/driver/store-writer.ts';
import { appendRequest } from '../../../contract/transport/transport-suite.ts';
import {
  emptyImage,
  type JournalImage,
  MemoryJournalDisk,
} from '../../../support/storage/memory-journal-disk.ts';
import { MemoryKv } from '../../../support/storage/memory-kv.ts';
import { Peers } from '../../../../storage-node/driver/peers.ts';
import { eventually } from '../../../support/until.ts';

const key = (value: number): Uint8Array => Uint8Array.of(1, value);
const home = (at: number, value: string): DurableOp => ({
  kind: 'home',
  key: key(at),
  value: Buffer.from(value),
});
const reply = (to: number): CoreEffect => ({
  kind: 'reply',
  to,
  reply: { method: 'registerList', body: { keys: [String(to)], refusal: null } },
});

/** A store that can be held back. */
class SlowStore implements KvStore {
  readonly inner = new MemoryKv();
  held: (() => void)[] | null = null;
  readonly batches: number[] = [];
  error: Error | null = null;

  async batch(ops: readonly KvOp[], options: { readonly sync: boolean }): Promise<void> {
    if (this.error !== null) throw this.error;
    const { held } = this;
    if (held !== null) await new Promise<void>((resolve) => held.push(resolve));
    this.batches.push(ops.length);
    await this.inner.batch(ops, options);
  }
  get = (at: Uint8Array): Promise<Uint8Array | undefined> => this.inner.get(at);
  getMany = (keys: readonly Uint8Array[]): Promise<(Uint8Array | undefined)[]> => this.inner.getMany(keys);
  range = (query: KvRange): ReturnType<KvStore['range']> => this.inner.range(query);
  close = (): Promise<void> => this.inner.close();

  release(): void {
    const held = this.held ?? [];
    this.held = null;
    for (const go of held) go();
  }
}

class ScriptedCore implements Core {
  readonly limits = DEFAULT_CORE_LIMITS;
  isReady = true;
  isIntact = true;
  needsTick = true;
  incarnation = '1.test';
  readonly events: CoreEvent[] = [];
  script: (event: CoreEvent) => readonly CoreEffect[] = () => [];

  step(event: CoreEvent): readonly CoreEffect[] {
    if (event.kind !== 'tick') this.events.push(event);
    return event.kind === 'tick' ? [] : this.script(event);
  }
  kinds(): string[] {
    return this.events.map((event) => event.kind);
  }
}

interface Rig {
  readonly core: ScriptedCore;
  readonly store: SlowStore;
  readonly disk: MemoryJournalDisk;
  readonly journal: Journal;
  readonly driver: StorageNodeDriver;
  readonly jobs: JobScheduler;
  readonly replies: number[];
  readonly sent: OutgoingReply[];
  readonly paused: boolean[];
  readonly fatal: Error[];
  readonly storeFaults: Error[];
  readonly lines: string[];
  readonly calls: string[];
  gauges: {
    diskBytes: number;
    memoryBytes: number;
    journalWrites: JournalWrites;
    disk: DiskSpace | null;
    freeSpace: DiskFreeSpace;
    noteWritten(): void;
  };
}

const rigs: Rig[] = [];
afterEach(() => {
  for (const rig of rigs.splice(0)) rig.driver.stop();
});

async function rig(
  image: JournalImage = emptyImage(64 * SECTOR_BYTES),
  prepare: (core: ScriptedCore) => void = () => {},
): Promise<Rig> {
  const core = new ScriptedCore();
  prepare(core);
  const store = new SlowStore();
  const disk = new MemoryJournalDisk(image);
  const fatal: Error[] = [];
  const storeFaults: Error[] = [];
  const failed = (error: Error): void => driver.fail(error);
  const storeWriter = new StoreWriter(store, failed);
  const { journal, recovery } = await Journal.open({
    disk,
    crc32: nodeCrc32,
    timers: nodeTimers,
    flushStore: () => storeWriter.written(),
    onFatal: failed,
  });
  const lines: string[] = [];
  const calls: string[] = [];
  const gauges = {
    diskBytes: 11,
    memoryBytes: 22,
    journalWrites: { count: 33, micros: 44 },
    disk: null as DiskSpace | null,
    freeSpace: 'enough' as DiskFreeSpace,
    noteWritten: () => undefined,
  };
  const peer = {
    nodeId: 'az1-b' as NodeId,
    close: () => {},
    call: async (method: string) => {
      if (method === 'identify') return { seed: 'b', clusterId: '', refusal: null };
      calls.push(method);
      if (method === 'status') throw new Error('not reached');
      return { keys: [], refusal: null };
    },
  } as unknown as StorageNodeClient;
  const jobs = new JobScheduler({
    gauges,
    clock: nodeClock,
    timers: nodeTimers,
    onFatal: failed,
    onStoreFault: failed,
  });
  const driver = new StorageNodeDriver({
    core,
    journal,
    store,
    storeWriter,
    flushStore: () => storeWriter.written(),
    reclaim: async () => {},
    gauges,
    peers: new Peers({
      self: { nodeId: 'az1-a' as NodeId, az: 'az1', address: 'a' },
      configured: [{ nodeId: peer.nodeId, az: 'az1', address: 'b' }],
      recorded: [],
      connect: () => peer,
      core: { incarnation: '1.a', clusterId: '' },
      clock: nodeClock,
      timers: nodeTimers,
      logger: silentLogger,
    }),
    clock: nodeClock,
    timers: nodeTimers,
    logger: createLogger({ format: 'text', write: (line) => lines.push(line) }),
    storeFaults: { findings: [], suspectRanges: [], settle: () => undefined },
    tables: {
      checkedBytes: 0,
      totalBytes: 0,
      isRunning: false,
      findings: [],
      checkSoon: () => undefined,
    },
    jobs,
    onFatal: (error) => fatal.push(error),
    onStoreFault: (error) => storeFaults.push(error),
  });
  const made: Rig = {
    core,
    store,
    disk,
    journal,
    driver,
    jobs,
    replies: [],
    sent: [],
    paused: [],
    fatal,
    storeFaults,
    lines,
    calls,
    gauges,
  };
  rigs.push(made);
  driver.serve({
    reply: (id, body) => {
      made.replies.push(id);
      made.sent.push(body);
    },
    pauseAppends: () => made.paused.push(true),
    resumeAppends: () => made.paused.push(false),
  });
  driver.start({ ...recovery, suspectRanges: [] }, 'seed');
  return made;
}

const list = (id: number, driver: StorageNodeDriver): void =>
  driver.onRequest(id, { method: 'registerList', body: { clusterId: '', prefix: '' } });

describe('storage node driver', () => {
  it('makes garbage collection rest only while appends or reads arrive', async () => {
    const { core, driver } = await rig();
    const after = vi.spyOn(nodeTimers, 'after');
    const restsOf = (effect: CoreEffect): number => {
      core.script = (event) => (event.kind === 'request' ? [effect] : []);
      after.mockClear();
      list(1, driver);
      core.script = () => [];
      return after.mock.calls.length;
    };
    expect(restsOf({ kind: 'pause', token: 1, givesWay: true })).toBe(0);
    driver.onRequest(2, { method: 'append', body: appendRequest(1) });
    expect(restsOf({ kind: 'pause', token: 2 })).toBe(0);
    expect(restsOf({ kind: 'pause', token: 3, givesWay: true })).toBe(1);
    after.mockRestore();
    await expect.poll(() => core.kinds().filter((kind) => kind === 'resumed')).toHaveLength(3);
  });

  it('makes garbage collection rest while the machine is saturated, unless the disk is nearly full', async () => {
    const { core, jobs, gauges } = await rig();
    Object.assign(gauges, { machine: { isSaturated: () => true } });
    expect(jobs.restMs()).toBeGreaterThan(0);
    gauges.disk = { path: '', freeBytes: 1, totalBytes: 1e9, neededBytes: 1e6 };
    await expect.poll(() => core.kinds()).toContain('shortage');
    expect(jobs.restMs()).toBe(0);
  });

  it('sends a reply that is attached to a persist only after the entry is synced', async () => {
    const { core, driver, disk, replies } = await rig();
    let release = (): void => {};
    const write = disk.writeRing.bind(disk);
    disk.writeRing = async (offset, bytes) => {
      await new Promise<void>((resolve) => {
        release = resolve;
      });
      await write(offset, bytes);
    };
    core.script = (event) =>
      event.kind === 'request'
        ? [{ kind: 'persist', ops: [home(1, 'a')], whenDurable: [reply(event.replyTo)] }]
        : [];
    list(1, driver);
    await sleep(20);
    expect(replies).toEqual([]);
    release();
    await sleep(20);
    expect(replies).toEqual([1]);
  });

  it('keeps the order of persists, those without ops included', async () => {
    const { core, driver, replies } = await rig();
    core.script = (event) => {
      if (event.kind !== 'request') return [];
      const ops = event.replyTo % 3 === 0 ? [] : [home(event.replyTo, 'x')];
      return [{ kind: 'persist', ops, whenDurable: [reply(event.replyTo)] }];
    };
    for (let id = 1; id <= 30; id++) {
      list(id, driver);
      if (id % 7 === 0) await sleep(2);
    }
    await sleep(30);
    expect(replies).toEqual(Array.from({ length: 30 }, (_, i) => i + 1));
  });

  it('shows a query what was persisted and written before it, and merges the write batches of one event loop iteration', async () => {
    const { core, driver, store } = await rig();
    store.held = [];
    core.script = (event) =>
      event.kind === 'request'
        ? [
            { kind: 'persist', ops: [home(1, 'persisted')], whenDurable: [] },
            {
              kind: 'write',
              ops: [{ type: 'put', key: key(2), value: Buffer.from('written') }],
              token: 5,
              isDurable: false,
            },
            {
              kind: 'query',
              token: 6,
              queries: [
                { gte: key(2), lt: key(3) },
                { gte: key(0), lt: key(9) },
              ],
              isOfWritten: false,
            },
            { kind: 'write', ops: [{ type: 'del', key: key(1) }], token: 7, isDurable: false },
          ]
        : [];
    list(1, driver);
    await sleep(20);
    expect(core.kinds()).toEqual(['start', 'request']);
    store.release();
    await sleep(30);
    const result = core.events.find((event) => event.kind === 'query-result');
    if (result?.kind !== 'query-result') throw new Error('no result');
    expect(result.token).toBe(6);
    expect(Buffer.from(result.results[0]![0]!.value).toString()).toBe('written');
    expect(
      core.events
        .filter((event) => event.kind === 'written')
        .map((event) => event.token)
        .sort(),
    ).toEqual([5, 7]);
    expect(store.batches.length).toBeLessThanOrEqual(3);
  });

  it('gives the store one batch for many persists, and follows them with an empty entry, without being asked', async () => {
    const { core, driver, store, disk, journal, replies } = await rig();
    core.needsTick = false;
    core.script = (event) =>
      event.kind === 'request'
        ? [{ kind: 'persist', ops: [home(event.replyTo, 'a')], whenDurable: [reply(event.replyTo)] }]
        : [];
    for (const id of [1, 2, 3]) list(id, driver);
    await journal.drain();
    expect(replies).toEqual([1, 2, 3]);
    await eventually(() =>
      expect([store.batches, disk.ringWrites, journal.needsTick]).toEqual([[3], 2, false]),
    );
  });

  it('lets a query of what is written overtake writes in flight', async () => {
    const { core, driver, store } = await rig();
    store.held = [];
    core.script = (event) =>
      event.kind === 'request'
        ? [
            {
              kind: 'write',
              ops: [{ type: 'put', key: key(1), value: Buffer.from('a') }],
              token: 5,
              isDurable: false,
            },
            { kind: 'query', token: 6, queries: [{ gte: key(1), lt: key(2) }], isOfWritten: true },
          ]
        : [];
    list(1, driver);
    await sleep(20);
    expect(core.kinds()).toEqual(['start', 'request', 'query-result']);
    store.release();
    await sleep(20);
    expect(core.kinds()).toEqual(['start', 'request', 'query-result', 'written']);
  });

  it('deals with requests that have come in before it resumes a pause', async () => {
    const { core, driver } = await rig();
    core.script = (event) =>
      event.kind === 'request' && event.replyTo === 1 ? [{ kind: 'pause', token: 3 }] : [];
    list(1, driver);
    list(2, driver);
    await sleep(10);
    expect(core.kinds()).toEqual(['start', 'request', 'request', 'resumed']);
  });

  it('makes one step at a time, also when effects bring events at once', async () => {
    const { core, driver } = await rig();
    let depth = 0;
    core.script = (event) => {
      depth += 1;
      expect(depth).toBe(1);
      const effects: CoreEffect[] =
        event.kind === 'request'
          ? [
              {
                kind: 'call',
                peer: 'az9-x' as NodeId,
                token: 1,
                request: { method: 'status', body: { clusterId: '' } },
              },
            ]
          : [];
      depth -= 1;
      return effects;
    };
    list(1, driver);
    driver.onAbandoned(1);
    await sleep(10);
    expect(core.kinds()).toEqual(['start', 'request', 'abandoned', 'peer-failed']);
  });

  it('carries calls to peers, and their failures', async () => {
    const { core, driver, calls } = await rig();
    const peer = 'az1-b' as NodeId;
    core.script = (event) =>
      event.kind === 'request'
        ? [
            {
              kind: 'call',
              peer,
              token: 1,
              request: { method: 'registerList', body: { clusterId: '', prefix: '' } },
            },
            { kind: 'call', peer, token: 2, request: { method: 'status', body: { clusterId: '' } } },
          ]
        : [];
    list(1, driver);
    await sleep(10);
    expect(calls).toEqual(['registerList', 'status']);
    expect(core.events.slice(2)).toMatchObject([
      { kind: 'peer-reply', token: 1, reply: { method: 'registerList' } },
      { kind: 'peer-failed', token: 2, message: 'not reached' },
    ]);
  });

  it('stops on a failed assertion, and sends nothing more', async () => {
    const { core, driver, fatal, replies } = await rig();
    core.script = (event) => {
      if (event.kind !== 'request') return [];
      if (event.replyTo === 2) throw new AssertionError('SCL went back');
      return [{ kind: 'persist', ops: [home(1, 'x')], whenDurable: [reply(event.replyTo)] }];
    };
    list(1, driver);
    list(2, driver);
    list(3, driver);
    await sleep(20);
    expect(fatal.map((error) => error.message)).toEqual(['SCL went back']);
    expect(replies).toEqual([]);
    expect(core.kinds()).toEqual(['start', 'request', 'request']);
  });

  it('ends when the core says so, the store fails or the journal fails', async () => {
    const first = await rig();
    first.core.script = (event) =>
      event.kind === 'request'
        ? [{ kind: 'fatal', code: 'WRONG_CLUSTER', message: 'not here' }, reply(1)]
        : [];
    list(1, first.driver);
    expect(first.fatal).toMatchObject([{ code: 'WRONG_CLUSTER' }]);
    expect(first.replies).toEqual([]);

    const persisting = (event: CoreEvent): readonly CoreEffect[] =>
      event.kind === 'request'
        ? [{ kind: 'persist', ops: [home(1, 'x')], whenDurable: [reply(event.replyTo)] }]
        : [];
    const second = await rig();
    second.core.script = persisting;
    second.store.error = new Error('store is gone');
    list(1, second.driver);
    await eventually(() => expect(second.fatal.map((error) => error.message)).toEqual(['store is gone']));
    // Writes that the journal made durable earlier may have been acknowledged, but nothing more is.
    second.replies.length = 0;
    list(2, second.driver);
    await sleep(30);
    expect(second.replies).toEqual([]);

    const unreadable = await rig();
    unreadable.core.script = () => [
      { kind: 'query', token: 1, queries: [{ gte: key(0), lt: key(9) }], isOfWritten: false },
    ];
    unreadable.store.range = () => Promise.reject(new Error('a block cannot be read'));
    list(1, unreadable.driver);
    await sleep(20);
    expect(unreadable.fatal).toEqual([]);
    expect(unreadable.storeFaults.map((error) => error.message)).toEqual(['a block cannot be read']);
    expect(unreadable.core.kinds()).toEqual(['start', 'request']);

    const third = await rig();
    third.core.script = persisting;
    third.disk.writeRing = () => Promise.reject(new Error('ring is gone'));
    list(1, third.driver);
    await sleep(20);
    expect(third.fatal.map((error) => error.message)).toEqual(['ring is gone']);
    expect(third.replies).toEqual([]);
  });

  it('holds appends back while too much waits for the disk', async () => {
    const { core, driver, store, paused } = await rig();
    store.held = [];
    core.script = (event) =>
      event.kind === 'request'
        ? [{ kind: 'persist', ops: [home(1, 'x'.repeat(1 << 20))], whenDurable: [] }]
        : [];
    for (let id = 1; id <= 20; id++) list(id, driver);
    expect(paused).toEqual([true]);
    store.release();
    await sleep(200);
    expect(paused).toEqual([true, false]);
  });

  it('serves other requests while a stalled store holds up a flood of appends, and then completes the flood', async () => {
    const { core, driver, store, replies } = await rig(emptyImage(8 << 20));
    store.held = [];
    core.script = (event) => {
      if (event.kind !== 'request') return [];
      const value = event.request.method === 'append' ? 'x'.repeat(event.request.body.boxcar.length) : 'x';
      return [{ kind: 'persist', ops: [home(1, value)], whenDurable: [reply(event.replyTo)] }];
    };
    const flood = Array.from({ length: 24 }, (_, i) => i + 1);
    const body = appendRequest(7, new Uint8Array(700_000));
    for (const id of flood) driver.onRequest(id, { method: 'append', body });
    driver.onRequest(25, { method: 'append', body: { ...appendRequest(7), volume: 'other' as VolumeId } });
    list(26, driver);
    await eventually(() => expect(replies.slice(-2)).toEqual([25, 26]));
    expect(replies).not.toContain(24);
    store.release();
    await eventually(() => expect(replies.filter((id) => id < 25)).toEqual(flood));
  });

  it('refuses appends, and appends only, while the disk is nearly full; not those of a takeover', async () => {
    const { core, driver, gauges, sent, lines } = await rig();
    gauges.freeSpace = 'short';
    driver.onRequest(1, { method: 'append', body: appendRequest(7) });
    list(2, driver);
    expect(sent).toMatchObject([
      { method: 'append', body: { incarnation: '1.test', refusal: { code: 'DISK_FULL' } } },
    ]);
    expect(core.kinds()).toEqual(['start', 'request']);
    driver.onRequest(4, { method: 'append', body: { ...appendRequest(7), recovery: true } });
    expect(core.kinds()).toEqual(['start', 'request', 'request']);
    gauges.freeSpace = 'enough';
    driver.onRequest(3, { method: 'append', body: appendRequest(7) });
    expect(core.kinds()).toEqual(['start', 'request', 'request', 'request']);
    gauges.freeSpace = 'short';
    await eventually(() => expect(lines.join('')).toMatch(/nearly full/));
    expect(core.events.at(-1)).toEqual({ kind: 'disk', freeSpace: 'short' });
  });

  it('fills the sizes into a status', async () => {
    const { core, driver, sent } = await rig();
    core.script = (event) =>
      event.kind === 'request'
        ? [{ kind: 'reply', to: 1, reply: { method: 'status', body: { segments: [] } as never } }]
        : [];
    list(1, driver);
    expect(sent).toMatchObject([
      { body: { diskBytes: 11, memoryBytes: 22, journalWrites: 33, journalWriteMicros: 44 } },
    ]);
  });

  it('reports low disk space to writers in heartbeats, before it refuses anything', async () => {
    const { core, driver, sent, gauges } = await rig();
    core.script = (event) =>
      event.kind === 'request'
        ? [{ kind: 'reply', to: 1, reply: { method: 'heartbeat', body: { sequence: 1 } as never } }]
        : [];
    const disk = { path: '/data', freeBytes: 10, totalBytes: 100, neededBytes: 20 };
    gauges.disk = disk;
    list(1, driver);
    gauges.disk = { ...disk, freeBytes: 20 };
    list(1, driver);
    expect(sent.map(({ body }) => (body as { shortage?: unknown }).shortage)).toEqual([disk, undefined]);
  });
});
