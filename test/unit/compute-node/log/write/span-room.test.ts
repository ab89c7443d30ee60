import { describe, expect, it } from 'vitest';
import { requireRoomForSpan } from '../../../../../compute-node/log/write/io/span-room.ts';
import { TidemarkError } from '../../../../../src/base/errors.ts';
import { MIB, PAGE_SIZE_BYTES } from '../../../../../src/base/limits.ts';

const NAMES = [...'abcdefghijkl'];
const RESERVE_MIB = 384;
const GONE = -1;

/** Each six nodes hold one PG. `roomMib` is each node's free space beyond the reserve. */
function check(commitMib: number, roomMib: readonly number[], hostOf = (name: string) => name) {
  const nodes = roomMib.map((_, i) => ({ nodeId: NAMES[i]!, address: `${hostOf(NAMES[i]!)}:${7_000 + i}` }));
  const clientOf = (name: string, room: number) => ({
    call: async () => {
      if (room === GONE) throw new TidemarkError('UNAVAILABLE', 'unreachable');
      const sizes = { freeBytes: (RESERVE_MIB + room) * MIB, neededBytes: RESERVE_MIB * MIB };
      return { refusal: null, disk: { path: `/data/${name}`, totalBytes: 1e11, ...sizes } };
    },
  });
  const options = {
    cluster: { clusterId: 'c', nodes },
    clients: new Map(nodes.map(({ nodeId }, i) => [nodeId, clientOf(nodeId, roomMib[i]!)])),
    volume: 'v',
    pgs: [NAMES.slice(0, 6), NAMES.slice(6)]
      .slice(0, nodes.length / 6)
      .map((members) => ({ members, proposed: null })),
  };
  return requireRoomForSpan(options as never, (commitMib * MIB) / PAGE_SIZE_BYTES).then(
    () => 'fits',
    (error) => error.code ?? error,
  );
}

const each = (roomMib: number, nodes = 6) => new Array<number>(nodes).fill(roomMib);

describe('the room for a span', () => {
  it('must be there on a write quorum', async () => {
    expect(await check(100, [99, 99, 100, 100, 100, 100])).toBe('fits');
    expect(await check(100, [99, 99, 99, 100, 100, 100])).toBe('DISK_FULL');
  });

  it('is needed once for each node that shares a disk', async () => {
    expect(await check(100, each(600), () => 'localhost')).toBe('fits');
    expect(await check(100, each(599), () => 'localhost')).toBe('DISK_FULL');
  });

  it('is divided between PGs on different nodes', async () => {
    expect(await check(100, each(50, 12))).toBe('fits');
    expect(await check(100, [...each(50), ...each(49)])).toBe('DISK_FULL');
  });

  it('is assumed for a small commit, and for nodes that do not respond', async () => {
    expect(await check(63, each(0))).toBe('fits');
    expect(await check(100, [0, 0, GONE, GONE, 100, 100])).toBe('fits');
  });
});
