/** A stream that writes ahead keeps its order and its backpressure. */
import { Writable } from 'node:stream';
import { expect, it } from 'vitest';
import { MAX_UNWRITTEN, writeAhead } from '../../../../../src/adapters/grpc/write-ahead.ts';

it('passes on a bounded number of messages without waiting for their writes', () => {
  const passed: number[] = [];
  const unwritten: (() => void)[] = [];
  const stream = new Writable({
    objectMode: true,
    write(message: number, _encoding, onWritten) {
      passed.push(message);
      unwritten.push(onWritten);
    },
  });
  writeAhead(stream);
  const messages = Array.from({ length: 3 * MAX_UNWRITTEN }, (_, at) => at);
  for (const message of messages) stream.write(message);
  expect([passed.length, stream.writableNeedDrain]).toEqual([MAX_UNWRITTEN, true]);
  while (unwritten.length > 0) unwritten.shift()?.();
  expect(passed).toEqual(messages);
});
