import { request } from 'node:http';
import { afterEach, describe, expect, it } from 'vitest';
import type { Page } from '../../../../../compute-node/features/embedded-replicas/api.ts';
import { logIdOf } from '../../../../../compute-node/features/embedded-replicas/server/frames.ts';
import { TidemarkError } from '../../../../../src/base/errors.ts';
import { toPageNumber, type VolumeId } from '../../../../../src/log/lsn.ts';
import { settled, startTestServer, type TestServer } from '../../../../support/clients/hrana-server.ts';
import {
  MemoryRegisters,
  memoryReplicaSource,
} from '../../../../support/features/embedded-replicas/memory-replica-source.ts';
import {
  BATCH,
  callGrpc,
  fieldsOf,
  HELLO,
  messagesOf,
  positionBody,
  SNAPSHOT,
} from '../../../../support/clients/replica-requests.ts';
import { eventually } from '../../../../support/until.ts';

const STATE = { volume: 'volume-1' as VolumeId, openedAtMicros: 1, position: 41 };
const DATA = new Uint8Array(4_096).fill(1);

let server: TestServer;
afterEach(() => server.close());

/** Serves a volume whose every update has all its pages. */
async function serve(pageCount: number, failsAtPage = 0) {
  const volume = { state: STATE, since: [] as (number | null)[], pagesRead: 0, openUpdates: 0 };
  async function* read(): AsyncGenerator<readonly Page[]> {
    for (let page = 1; page <= pageCount; page++) {
      if (page === failsAtPage) throw new TidemarkError('NO_QUORUM', 'no storage node responds');
      volume.pagesRead += 1;
      yield [{ page: toPageNumber(page), data: DATA }];
    }
  }
  const source = memoryReplicaSource(new MemoryRegisters(), {
    currentState: async () => ({
      ...volume.state,
      updateFrom: async (position) => {
        volume.since.push(position);
        volume.openUpdates += 1;
        return { databasePages: pageCount, pageCount, read, close: () => void volume.openUpdates-- };
      },
    }),
  });
  server = await startTestServer({ replicaSource: () => source });
  return volume;
}

const call = (path: string, next: number, headers = {}) =>
  callGrpc(`${server.url}/${path}`, positionBody(next), { headers });

async function batchFrames(next: number): Promise<Buffer[]> {
  const { messages } = await call(BATCH, next);
  return messagesOf(messages[0]!, 1).map((frame) => Buffer.from(messagesOf(frame, 1)[0]!));
}

describe('syncing an embedded replica', () => {
  it('names the volume by its id, and reports its position', async () => {
    await serve(1);
    const [hello] = (await call(HELLO, 0)).messages;
    const id = logIdOf(STATE.volume);
    expect(id).toMatch(/^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/);
    expect([3, 4].flatMap((field) => fieldsOf(hello!, field, (reader) => reader.string()))).toEqual([id, id]);
    expect(fieldsOf(hello!, 5, (reader) => reader.uint64())).toEqual([41n]);
  });

  it('numbers all frames with the position, and commits with the last', async () => {
    const volume = await serve(3);
    const frames = await batchFrames(0);
    const heads = frames.map((frame) => [
      frame.readBigUInt64LE(),
      frame.readUInt32LE(16),
      frame.readUInt32LE(20),
    ]);
    expect(heads).toEqual([
      [41n, 1, 0],
      [41n, 2, 0],
      [41n, 3, 3],
    ]);
    expect([...frames[0]!.subarray(24 + 17, 24 + 21)]).toEqual([1, 2, 2, 1]);
    await batchFrames(8);
    expect(await batchFrames(42)).toEqual([]);
    expect(volume).toMatchObject({ since: [null, 7], openUpdates: 0 });
  });

  it('changes the schema cookie with the run and the volume, but not with a commit', async () => {
    const volume = await serve(1);
    const cookies = new Set<number>();
    for (const change of [{}, { position: 50 }, { openedAtMicros: 2 }, { volume: 'volume-2' }]) {
      volume.state = { ...STATE, ...change } as typeof STATE;
      cookies.add((await batchFrames(0))[0]!.readUInt32BE(24 + 40));
    }
    expect(cookies.size).toBe(3);
  });

  it('sends no pages of another volume or of a point in time', async () => {
    const volume = await serve(1);
    for (const path of [BATCH, SNAPSHOT]) {
      expect(await call(path, 1, { 'x-session-token': 'another' })).toMatchObject({
        status: 9,
        error: 'NO_HELLO',
      });
      expect((await call(`main@-1m/${path}`, 0)).error).toMatch(/^UNSUPPORTED: /);
    }
    expect(volume.since).toEqual([]);
  });

  it('streams more than 256 pages as a snapshot', async () => {
    const volume = await serve(257);
    expect(await call(BATCH, 0)).toMatchObject({ status: 9, error: 'NEED_SNAPSHOT' });
    expect((await call(SNAPSHOT, 0)).messages).toHaveLength(257);
    expect(volume.openUpdates).toBe(0);
  });

  it('reads only as fast as the client, announces the length, and stops when the client leaves', async () => {
    const volume = await serve(2 ** 18);
    const sent = request(`${server.url}/${SNAPSHOT}`, { method: 'POST' }).end(positionBody(0));
    const length = await new Promise((resolve) =>
      sent.on('response', ({ headers }) => resolve(headers['content-length'])),
    );
    expect(Number(length)).toBe(2 ** 18 * 4_128 + 20);
    expect(await settled(() => volume.pagesRead)).toBeLessThan(2 ** 14);
    sent.on('error', () => undefined).destroy();
    await eventually(() => expect(volume.openUpdates).toBe(0));
  });

  it('cuts the connection if a read fails', async () => {
    await serve(300, 200);
    await expect(call(SNAPSHOT, 0)).rejects.toThrow(/terminated|fetch failed/);
  });
});
