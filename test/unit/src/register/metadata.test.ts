import { describe, expect, it } from 'vitest';
import type { NodeId } from '../../../../src/log/lsn.ts';
import { decodeCluster, encodeCluster } from '../../../../src/register/codec.ts';
import { decodeStamp, encodeStamp, isMetadataKey, withSeatMoved } from '../../../../src/register/metadata.ts';
import type { ClusterNode, ClusterValue, MetadataPlace } from '../../../../src/register/values.ts';
import { MetadataSeat } from '../../../../storage-node/core/api/metadata-seat.ts';

const id = (name: string): NodeId => name as NodeId;
const node = (name: string): ClusterNode => ({ nodeId: id(name), az: name.charAt(0), address: `${name}:1` });
const NODES = ['a1', 'a2', 'b1', 'b2', 'c1', 'c2'].map(node);
const START: MetadataPlace = {
  clusterId: 'ours',
  generation: 0,
  seats: NODES.map((one) => ({ ...one, since: 0 })),
};
const FIRST = withSeatMoved(START, id('a1'), node('a3'));
const SECOND = withSeatMoved(FIRST, id('b1'), node('b3'));
/** The node `a3` has lost its seat, and has been given it again. */
const FOURTH = withSeatMoved(withSeatMoved(SECOND, id('a3'), node('a1')), id('a1'), node('a3'));

describe("the metadata's place", () => {
  it('notes since when each node has its seat', () => {
    expect(SECOND.generation).toBe(2);
    expect(SECOND.seats.map(({ nodeId, since }) => `${nodeId}:${since}`).join()).toBe(
      'a3:1,a2:0,b3:2,b2:0,c1:0,c2:0',
    );
  });

  it('survives its encoding', () => {
    expect(decodeStamp(encodeStamp(SECOND))).toEqual(SECOND);
  });

  it.each<[string, Uint8Array | undefined]>([
    ['absent', undefined],
    ['empty', new Uint8Array(0)],
    ['cut off', encodeStamp(FIRST).subarray(0, 40)],
    ['damaged', encodeStamp(FIRST).map((byte, at) => (at === 30 ? byte ^ 1 : byte))],
    ['of generation 0', encodeStamp(START)],
    ['with five seats', encodeStamp({ ...FIRST, seats: FIRST.seats.slice(1) })],
    ['with one node in two seats', encodeStamp(withSeatMoved(START, id('a1'), node('a2')))],
  ])('is null for a stamp that is %s', (_, stamp) => {
    expect(decodeStamp(stamp)).toBeNull();
  });

  it('covers every register except manifests and retention values', () => {
    const volume = '0123456789abcdef';
    const own = ['manifest/', 'retention/', `manifest/${volume}`, `retention/${volume}-12`];
    const shared = [
      '',
      'cluster',
      'name/',
      `volume/${volume}`,
      `retention/settings-${volume}`,
      'retention/forgetting',
    ];
    expect([...own, ...shared].filter(isMetadataKey)).toEqual(shared);
  });
});

describe('the cluster value', () => {
  const constants = { lal: 1_000, leaseTermMs: 500, defaultPgPages: 64 };
  const plain: ClusterValue = { format: 1, clusterId: 'ours', nodes: NODES, draining: [], constants };
  const states: Partial<ClusterValue>[] = [
    { metadata: SECOND },
    { lost: [id('a2')] },
    { returned: [{ nodeId: id('b2'), atMicros: 1_750_000_000_000_000 }] },
    { vacated: [id('c1')] },
    { removed: [node('c9')] },
  ];

  it.each([...states, Object.assign({}, ...states)])('keeps its states (%#)', (state) => {
    const bytes = encodeCluster({ ...plain, ...state });
    expect(decodeCluster(bytes)).toEqual({ ...plain, ...state });
  });

  it('has the same bytes for empty and absent lists', () => {
    const bytes = encodeCluster({ ...plain, lost: [], returned: [], vacated: [], removed: [] });
    expect(bytes).toEqual(encodeCluster(plain));
  });
});

describe("a storage node's seat", () => {
  /** Plays the steps with a restart after each, and returns the code with which a request under `asked` is refused. */
  function refusalAfter(name: string, steps: readonly (MetadataPlace | 'copies')[], asked?: MetadataPlace) {
    const disk = new Map<string, Uint8Array>();
    let seat = new MetadataSeat(id(name));
    for (const step of steps) {
      for (const op of step === 'copies' ? [seat.markCopied()] : seat.take(encodeStamp(step), 'ours'))
        if (op.kind === 'guard' && op.value !== null) disk.set(op.key, op.value);
      seat = new MetadataSeat(id(name));
      seat.load(disk);
    }
    return seat.whyNoVote(asked && encodeStamp(asked))?.code ?? null;
  }

  it.each<[string, string, (MetadataPlace | 'copies')[], MetadataPlace | undefined, string | null]>([
    ['votes before any move', 'a2', [], undefined, null],
    ['votes under the newest place', 'a2', [FIRST], FIRST, null],
    ['refuses the first place after a move', 'a2', [FIRST], undefined, 'STALE_CONFIG'],
    ['refuses the first place as its old holder', 'a1', [FIRST], undefined, 'STALE_CONFIG'],
    ['never goes back to an older place', 'a2', [SECOND, FIRST], FIRST, 'STALE_CONFIG'],
    ["ignores another cluster's place", 'a2', [{ ...FIRST, clusterId: 'theirs' }], undefined, null],
    ['waits for its copy', 'a3', [FIRST], FIRST, 'UNAVAILABLE'],
    ['votes once it has its copy', 'a3', [FIRST, 'copies'], FIRST, null],
    ['needs no new copy when another seat moves', 'a3', [FIRST, 'copies', SECOND], SECOND, null],
    [
      'needs a new copy when it is given a seat again',
      'a3',
      [FIRST, 'copies', FOURTH],
      FOURTH,
      'UNAVAILABLE',
    ],
  ])('%s', (_, name, steps, asked, code) => {
    expect(refusalAfter(name, steps, asked)).toBe(code);
  });

  it('tells an outdated sender of its place', () => {
    const seat = new MetadataSeat(id('a2'));
    seat.take(encodeStamp(SECOND), '');
    expect(decodeStamp(seat.whyNoVote(encodeStamp(FIRST))?.metadata)).toEqual(SECOND);
  });
});
