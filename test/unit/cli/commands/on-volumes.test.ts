/** A command on a pattern that is interrupted. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { onVolumes } from '../../../../cli/commands/on-volumes.ts';
import { PLAIN } from '../../../../cli/terminal/style.ts';

it('finishes the volume that has begun, and says what is left and how to continue', async () => {
  const volumes = ['a-1', 'a-2', 'a-3'].map((name) => ({ name, purpose: 'user' }));
  const server = createServer((_, response) =>
    response.setHeader('content-type', 'application/json').end(JSON.stringify({ volumes, next: null })),
  ).listen(0, '127.0.0.1');
  onTestFinished(() => server.close().closeAllConnections());
  await once(server, 'listening');
  const httpOrigin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  let [text, code] = ['', 0];
  const stdout = { write: (more: string) => (text += more) };
  const setExitCode = (given: number) => (code = given);
  const context = { stdout, stderr: stdout, errorStyle: PLAIN, setExitCode, finishWithoutReader: () => {} };
  const listeners = process.listeners('SIGINT');
  const work = async (volume: string) => {
    process.listeners('SIGINT').at(-1)?.('SIGINT');
    return { text: `Did ${volume}.\n` };
  };
  const target = { httpOrigin, authToken: null } as never;
  await onVolumes(context as never, { jobs: 1 }, { target, wanted: 'a-*', work, startedAtMs: 0 });
  expect(text).toMatch(
    /Did a-1.*1 done, 2 not begun.*not begun with a-2, a-3.*--continue 1970-01-01T00:00:00.000Z/s,
  );
  expect(code).toBe(130);
  expect(process.listeners('SIGINT')).toEqual(listeners);
});
