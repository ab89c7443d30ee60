/** Which volumes a primary offers, and when another node considers them. The simulator tests the moves. */
import { expect, it } from 'vitest';
import {
  offerOf,
  OfferTaker,
  type OfferTakerOptions,
} from '../../../../../compute-node/volumes/partitions/offers.ts';
import type { OpenedVolume } from '../../../../../compute-node/volumes/registry.ts';
import type { NodeId } from '../../../../../src/log/lsn.ts';
import { MAX_REPORTED, type PeerReport } from '../../../../../src/messages/peer-reports.ts';

const nodes = (ids: string): NodeId[] => [...ids] as NodeId[];

function volume(name: string, { writable = true, members = 'abcdef', refusing = '' } = {}): OpenedVolume {
  const pgs = [{ pg: 0, configVersion: 1, members: nodes(members), proposed: null }];
  const status = () => ({
    nodes: nodes(refusing).map((nodeId) => ({ nodeId, refusal: { code: 'QUARANTINED' } })),
  });
  return { name, log: { writable, members: { pgs }, status } } as unknown as OpenedVolume;
}

it('offers only volumes without a write quorum, and those with waiting writes first', () => {
  const idle = Array.from({ length: MAX_REPORTED }, (_, i) => volume(`idle${i}`));
  const opened = [volume('elsewhere', { members: 'bcdefg' }), ...idle, volume('busy', { writable: false })];
  expect(offerOf(opened, new Set(nodes('ab')), []).offeredVolumes).toEqual([]);
  expect(offerOf(opened, new Set(nodes('abc')), []).offeredVolumes).toEqual([
    'busy',
    ...idle.slice(0, -1).map(({ name }) => name),
  ]);
});

it('counts full and refusing nodes against the quorum, and names them', () => {
  const opened = [volume('main', { writable: false, refusing: 'c' })];
  expect(offerOf(opened, new Set(nodes('a')), nodes('b'))).toEqual({
    offeredVolumes: ['main'],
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
  const taker = new OfferTaker({ links, volumes: { lookup } } as unknown as OfferTakerOptions);
  const offer: Partial<PeerReport> = {
    computeId: 'other',
    offeredVolumes: ['main'],
    refusingNodes: nodes(refusing),
  };
  for (const ids of silent) {
    heartbeats.health.silentFor = () => new Set(ids);
    taker.onTick(1_000, [offer as PeerReport]);
  }
  return isConsidered;
}

const FOUR_ANSWER = ['ab', 'ab', 'ab', 'ab'];

it('leaves the primary time to reconnect after an outage', () => {
  expect(considers([...FOUR_ANSWER.slice(1), 'abc', ...FOUR_ANSWER.slice(1)])).toBe(false);
  expect(considers(['abc', ...FOUR_ANSWER])).toBe(true);
});

it('takes no volume that it would offer itself', () => {
  expect(considers(FOUR_ANSWER, { refusing: 'c' })).toBe(false);
  expect(considers(FOUR_ANSWER, { full: 'c' })).toBe(false);
});
