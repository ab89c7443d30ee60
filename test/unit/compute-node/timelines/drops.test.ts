/** A sweep removes what no node is working on any more, and never a volume whose name points to it. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { describe, expect, it, onTestFinished } from 'vitest';
import type { ComputeContext } from '../../../../compute-node/timelines/context.ts';
import { Drops } from '../../../../compute-node/timelines/drops.ts';
import { pinPoint } from '../../../../compute-node/timelines/pins/pins.ts';
import { httpPrimaryAccess } from '../../../../compute-node/timelines/primary-access.ts';
import type { NamedVolume } from '../../../../compute-node/cluster/io/directory.ts';
import type { Registers } from '../../../../compute-node/cluster/io/registers.ts';
import { silentLogger } from '../../../../src/adapters/logger.ts';
import { PeerAgents } from '../../../../src/adapters/tls/agents.ts';
import { TidemarkError } from '../../../../src/base/errors.ts';
import type { Lsn, RunId, VolumeId } from '../../../../src/log/lsn.ts';
import { decodeRetention, encodeRetention } from '../../../../src/register/codec.ts';
import { DEFAULT_MODE } from '../../../../src/register/mode.ts';
import { placeOf } from '../../../../src/register/place.ts';
import type { RetentionValue } from '../../../../src/register/values.ts';
import { TEST_NODES } from '../../../support/storage/storage-cluster.ts';

const VOLUME = 'vol00000' as VolumeId;
const NAMED: NamedVolume = {
  format: 1,
  name: 'main',
  volume: VOLUME,
  registerMembers: [],
  registerGeneration: 0,
};
const POINT = { volume: VOLUME, run: 0 as RunId, lsn: 500 as Lsn };

/**
 * Sets up one volume's registers. `listed` is what the list of names shows, and `named` is the value of the
 * name's register.
 */
function setUp({
  listed = false,
  named = false,
  record = 'stands',
  orphanAgeMs = 0,
  ...fields
}: Partial<RetentionValue> & {
  readonly listed?: boolean;
  readonly named?: boolean;
  readonly record?: 'stands' | 'given up';
  readonly orphanAgeMs?: number;
}) {
  let retention: RetentionValue = {
    ...{ format: 1, volume: VOLUME, floor: 100 as Lsn, windowMs: 1_000, dropped: false, pins: [] },
    ...fields,
  };
  const taken: string[] = [];
  const gone: string[] = [];
  const time = { nowMs: 1_000 };
  let version = 1;
  const content = () => ({ content: { value: encodeRetention(retention), version } });
  const registers = {
    readVolume: async (register: string) =>
      register === 'retention' ? content() : { content: { value: null } },
    changeVolume: async (
      _register: string,
      _volume: string,
      _place: unknown,
      change: (bytes: Uint8Array) => Uint8Array | null,
    ) => {
      const next = change(encodeRetention(retention));
      if (next !== null) retention = decodeRetention(next);
      if (next !== null) version += 1;
      return content();
    },
  } as unknown as Registers;
  const directory = {
    registers,
    cluster: { clusterId: 'c', nodes: [] },
    settings: { listed: () => ({}) },
    records: {
      read: async (volume: string) =>
        record === 'stands' && (volume === VOLUME || volume === 'alive') ? NAMED : null,
      giveUp: async (volume: string) => void gone.push(volume),
    },
    listing: {
      unmatched: async () => ({
        nameless: record === 'stands' && !listed ? [NAMED] : [],
        recordless: record !== 'stands' && listed ? [NAMED] : [],
      }),
      hasRecord: (volume: string) => record === 'stands' && volume === VOLUME,
    },
    lookup: async () => (named ? NAMED : null),
    names: {
      dropping: () => null,
      release: async () => named,
      free: async (name: string) => void taken.push(name),
    },
  };
  const context = {
    directory,
    volumes: { endDropped: async () => {} },
    clients: new Map(),
    clock: { now: () => ({ monotonicMs: time.nowMs, wallMicros: 0 }) },
    logger: silentLogger,
    listeners: [],
  } as unknown as ComputeContext;
  const drops = new Drops(context, orphanAgeMs);
  return { drops, context, registers, taken, gone, time, retention: () => retention };
}

describe('a sweep', () => {
  it('removes a volume that has a record and no name', async () => {
    const { drops, gone, retention } = setUp({});
    await drops.sweep();
    expect(retention().dropped).toBe(true);
    expect(gone).toEqual([VOLUME]);
  });

  it('skips a volume that a node is still working on, and removes it once the work has stopped', async () => {
    const { drops, registers, time, retention } = setUp({ orphanAgeMs: 100 });
    await drops.sweep();
    for (let sign = 0; sign < 5; sign += 1) {
      time.nowMs += 90;
      await registers.changeVolume('retention', VOLUME, placeOf(NAMED), (current) => current);
      await drops.sweep();
      expect(retention().dropped).toBe(false);
    }
    time.nowMs += 90;
    await drops.sweep();
    expect(retention().dropped).toBe(false);
    time.nowMs += 10;
    await drops.sweep();
    expect(retention().dropped).toBe(true);
  });

  it('removes a name that was given to a volume that was abandoned meanwhile', async () => {
    const { drops, taken } = setUp({ listed: true, named: true, record: 'given up', dropped: true });
    await drops.sweep();
    expect(taken).toEqual(['main']);
    const made = setUp({ listed: true, named: true, record: 'given up' });
    await made.drops.sweep();
    expect(made.taken).toEqual([]);
  });

  it('releases the pin of a clone that was permanently abandoned before it was created', async () => {
    const pins = ['clone:alive', 'clone:never'].map((name) => ({ name, point: POINT }));
    const { drops, gone, retention } = setUp({ dropped: true, pins });
    await drops.sweep();
    expect(retention().pins.map(({ name }) => name)).toEqual(['clone:alive']);
    expect(gone).toEqual([]);
  });

  it('touches no volume whose name leads to it, although the list of names did not show it', async () => {
    const { drops, taken, gone, retention } = setUp({ named: true });
    await drops.sweep();
    expect(taken).toEqual([]);
    expect(retention().dropped).toBe(false);
    expect(gone).toEqual([]);
  });
});

describe('the drop of a volume that another node serves', () => {
  function served(isReachable: boolean) {
    const { drops, context, retention } = setUp({ expiresAtMicros: 1, named: true });
    const events: string[] = [];
    const nothing = async () => null;
    const call = async () => ({ segments: 0, refusal: null, isUnleased: events.includes('closed') });
    Object.assign(context.directory.names, {
      drop: async () => true,
      free: async () => events.push('name released'),
    });
    Object.assign(context.directory, {
      cluster: { nodes: TEST_NODES, constants: { leaseTermMs: 500 } },
      settings: { readMode: async () => DEFAULT_MODE },
    });
    Object.assign(context, {
      clients: new Map(TEST_NODES.map(({ nodeId }) => [nodeId, { call }])),
      volumes: {
        ...{ current: nothing, endDropped: nothing },
        lookup: async () => NAMED,
        primaryElsewhere: async () => ({}),
      },
      primaries: {
        closeDropped: async () => {
          if (!isReachable) throw new TidemarkError('UNAVAILABLE', 'no response');
          events.push('closed');
        },
      },
      timers: {
        after: (ms: number, run: () => void) => {
          events.push(`${ms} ms ${retention().dropped ? 'after' : 'before'} the cleanup`);
          run();
        },
      },
    });
    return { drops, context, events };
  }

  it.each([
    [true, 'closed'],
    [false, '500 ms after the cleanup'],
  ])('frees the name when that node has stopped (reachable: %s)', async (isReachable, first) => {
    const { drops, events } = served(isReachable);
    await drops.drop('main', { force: true });
    expect(events).toEqual([first, 'name released']);
  });

  it('is forwarded with the id, because that node may get to it after the name has been reused', async () => {
    const { drops, context, events } = served(true);
    const server = createServer((request, response) => {
      events.push(`${request.method} ${request.url}`);
      response.end('{}');
    });
    onTestFinished(() => void server.close());
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    const primaries = httpPrimaryAccess({ headersFor: async () => ({}), agents: new PeerAgents(null) });
    Object.assign(context, { primaries });
    context.volumes.primaryElsewhere = async () => ({ computeId: 'other', url, ageMs: 0 });
    await drops.drop('main');
    expect(events).toEqual([`DELETE /-/volumes/main?volume=${VOLUME}`]);
  });

  it('stops that node before an expiry releases the name', async () => {
    const { drops, events } = served(true);
    await drops.expire(NAMED, 2);
    expect(events).toEqual(['closed', 'name released']);
  });
});

describe('a dropped volume', () => {
  const pins = [{ name: 'clone:child', point: POINT }];
  const runs = { runs: [] };

  it('allows another clone of an already cloned point, but no pin that would keep it forever', async () => {
    const { registers, retention } = setUp({ dropped: true, floor: Number.MAX_SAFE_INTEGER as Lsn, pins });
    const pin = (name: string) => pinPoint(registers, NAMED, runs, { name, point: POINT });
    await expect(pin('snapshot:late')).rejects.toMatchObject({ code: 'VOLUME_DROPPED' });
    await expect(pin('backtrack:late')).rejects.toMatchObject({ code: 'VOLUME_DROPPED' });
    await pin('clone:second');
    expect(retention().pins.map(({ name }) => name)).toEqual(['clone:child', 'clone:second']);
  });
});
