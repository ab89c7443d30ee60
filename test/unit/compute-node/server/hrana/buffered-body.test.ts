/** A request waits for its round, so its body may have arrived, or its client left, before the body is read. */
import { once } from 'node:events';
import { IncomingMessage } from 'node:http';
import { Socket } from 'node:net';
import { expect, it } from 'vitest';
import { readBody } from '../../../../../compute-node/server/hrana/http-body.ts';
import { MalformedError } from '../../../../../compute-node/server/hrana/protocol-error.ts';

function buffered(...chunks: string[]) {
  const request = new IncomingMessage(new Socket());
  for (const chunk of [...chunks, null]) request.push(chunk);
  request.complete = true;
  return request;
}

it.each([[[]], [['abc']], [['a', 'b', 'c']]])('reads the chunks %j, and ends the request', async (chunks) => {
  const request = buffered(...chunks);
  const [body] = await Promise.all([readBody(request, 3), once(request, 'end')]);
  expect(String(body)).toBe(chunks.join(''));
});

it('applies the limit and the budget', async () => {
  await expect(readBody(buffered('ab', 'cd'), 3)).rejects.toMatchObject({ code: 'TOO_LARGE' });
  const unaffordable = Object.assign(buffered('a'), { reserve: () => false });
  await expect(readBody(unaffordable, 3)).rejects.toMatchObject({ code: 'OVERLOADED' });
});

it('refuses the body of a client that has left', async () => {
  const reading = readBody(buffered('a').destroy(), 3);
  await expect(reading).rejects.toThrow('ended early');
  await expect(reading).rejects.not.toBeInstanceOf(MalformedError);
});
