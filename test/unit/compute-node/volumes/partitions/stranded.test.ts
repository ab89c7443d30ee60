/** Which volumes a primary reports as stranded, and when another node considers them. The simulator tests the moves. */
import { expect, it, vi } from 'vitest';
import { VolumeHeld } from '../../../../../compute-node/cluster/io/primary-survey.ts';
import {
  findStranded,
  StrandedTaker,
  type StrandedTakerOptions,
} from '../../../../../compute-node/volumes/partitions/stranded.ts';
import type { OpenedVolume } from '../../../../../compute-node/volumes/registry.ts';
import { silentLogger } from '../../../../../src/adapters/logger.ts';
import { TidemarkError } from '../../../../../src/base/errors.ts';
import type { NodeId } from '../../../../../src/log/lsn.ts';
import { MAX_REPORTED, type PeerReport } from '../../../../../src/messages/peer-reports.ts';
import { ManualTimers } from '../../../../support/manual-timers.ts';

const nodes = (ids: string): NodeId[] => [...ids] as NodeId[];

function volume(name: string, { writable = true, members = 'abcdef', refusing = '' } = {}): OpenedVolume {
  const pgs = [{ pg: 0, configVersion: 1, members: nodes(members), proposed: null }];
  const status = () => ({
    nodes: nodes(refusing).map((nodeId) => ({ nodeId, refusal: { code: 'QUARANTINED' } })),
  });
  return { name, log: { writable, members: { pgs }, status } } as unknown as OpenedVolume;
}

it('reports only volumes without a write quorum, and those with waiting writes first', () => {
  const idle = Array.from({ length: MAX_REPORTED }, (_, i) => volume(`idle${i}`));
  const opened = [volume('elsewhere', { members: 'bcdefg' }), ...idle, volume('busy', { writable: false })];
  expect(findStranded(opened, new Set(nodes('ab')), []).strandedVolumes).toEqual([]);
  expect(findStranded(opened, new Set(nodes('abc')), []).strandedVolumes).toEqual([
    'busy',
    ...idle.slice(0, -1).map(({ name }) => name),
  ]);
});

it('counts full and refusing nodes against the quorum, and names them', () => {
  const opened = [volume('main', { writable: false, refusing: 'c' })];
  expect(findStranded(opened, new Set(nodes('a')), nodes('b'))).toEqual({
    strandedVolumes: ['main'],
    refusingNodes: ['b', 'c'],
  });
});

/** Ticks once a second with the given silent nodes. Returns true if the taker has looked the volume up. */
function considers(silent: readonly string[], { refusing = '', full = '' } = {}): boolean {
  let isConsidered = false;
  const heartbeats = { health: { silentFor: () => new Set('') }, shortages: new Set(full) };
  const lookup = (): Promise<never> => {
    isConsidered = true;
    return new Promise(() => {});
  };
  const links = { clients: new Set('abcdef'), heartbeats };
  const taker = new StrandedTaker({ links, volumes: { lookup } } as unknown as StrandedTakerOptions);
  const report: Partial<PeerReport> = {
    computeId: 'other',
    strandedVolumes: ['main'],
    refusingNodes: nodes(refusing),
  };
  for (const ids of silent) {
    heartbeats.health.silentFor = () => new Set(ids);
    taker.onTick(1_000, [report as PeerReport]);
  }
  return isConsidered;
}

const FOUR_ANSWER = ['ab', 'ab', 'ab', 'ab'];

it('leaves the primary time to reconnect after an outage', () => {
  expect(considers([...FOUR_ANSWER.slice(1), 'abc', ...FOUR_ANSWER.slice(1)])).toBe(false);
  expect(considers(['abc', ...FOUR_ANSWER])).toBe(true);
});

it('takes no volume that it would report itself', () => {
  expect(considers(FOUR_ANSWER, { refusing: 'c' })).toBe(false);
  expect(considers(FOUR_ANSWER, { full: 'c' })).toBe(false);
});

it("opens the volume again at once if it has joined a client's opening that was bound to fail", async () => {
  const isAccepted: boolean[] = [];
  const get = vi.fn(async () => {
    isAccepted.push(taker.hasAccepted('main'));
    if (isAccepted.length === 1) throw new VolumeHeld('main', { computeId: 'other', url: '', ageMs: 0 });
  });
  const unreachable = {
    call: () => Promise.reject(new TidemarkError('UNAVAILABLE', 'no manifest is needed')),
  };
  const taker = new StrandedTaker({
    directory: { cluster: { clusterId: 'cluster' } },
    links: {
      clients: new Map(nodes('abcdef').map((node) => [node, unreachable])),
      heartbeats: { health: { silentFor: () => new Set() }, shortages: new Set() },
    },
    volumes: {
      get,
      lookup: async () => ({ name: 'main', volume: 'vol00000', registerMembers: nodes('abcdef') }),
    },
    timers: new ManualTimers(),
    logger: silentLogger,
  } as unknown as StrandedTakerOptions);
  taker.onTick(4_000, [{ computeId: 'other', strandedVolumes: ['main'], refusingNodes: [] } as never]);
  await expect.poll(() => taker.hasAccepted('main') || get.mock.calls.length === 0).toBe(false);
  expect(isAccepted).toEqual([true, true]);
});
