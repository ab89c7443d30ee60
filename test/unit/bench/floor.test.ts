/** The baseline's client, on streams that the test answers. */
import { Duplex } from 'node:stream';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { Floor } from '../../../bench/floor/floor.ts';

function sixStreams(): Duplex[] {
  return Array.from(
    { length: 6 },
    () => new Duplex({ read: () => {}, write: (_bytes, _encoding, done) => done() }),
  );
}

it('ends an append with the fourth reply, even if that arrives in pieces', async () => {
  const streams = sixStreams();
  const floor = new Floor(streams);
  const ended: number[] = [];
  for (const number of [1, 2]) void floor.append().then(() => ended.push(number));
  for (const stream of streams.slice(0, 3)) stream.push(Buffer.of(2, 0, 0, 0));
  streams[3]!.push(Buffer.of(1, 0));
  await nextTurn();
  expect(ended).toEqual([]);
  streams[3]!.push(Buffer.of(0, 0));
  await nextTurn();
  expect(ended).toEqual([1]);
});

it('fails when a process is lost, instead of measuring the other five', async () => {
  const streams = sixStreams();
  const floor = new Floor(streams);
  const appended = floor.append();
  streams[5]!.destroy(new Error('connection reset'));
  await expect(appended).rejects.toThrow('a process of the baseline failed: connection reset');
  await expect(floor.append()).rejects.toThrow('connection reset');
});
