import { expect, it, vi } from 'vitest';
import { auditing } from '../../../../compute-node/features/audit/audited-connection.ts';
import { connector } from '../../../../compute-node/session/volume-sessions.ts';

it.each([
  ['a volume for each connection', false, 2],
  ['a point in time only once', true, 1],
])('resolves %s, also with an audit log', async (_, isFixed, times) => {
  const resolve = vi.fn(async (name: string) => ({ name, isFixed, connect: async () => ({}) as never }));
  const connect = connector(auditing(resolve, {} as never), 'main');
  await connect();
  await connect();
  expect(resolve).toHaveBeenCalledTimes(times);
});
