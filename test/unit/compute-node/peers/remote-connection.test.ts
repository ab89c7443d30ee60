import { expect, it } from 'vitest';
import { stepOf } from '../../../../compute-node/features/diff/engine-side.ts';
import { RemoteConnection } from '../../../../compute-node/peers/remote-connection.ts';
import { TidemarkError } from '../../../../src/base/errors.ts';

it.each([
  ['INSERT INTO t VALUES (1)', 'OUTCOME_UNKNOWN'],
  ['SELECT 1', 'INTERRUPTED'],
])('ends a cancelled %s whose link is then lost with %s', async (sql, code) => {
  const connection = new RemoteConnection({ send: () => {}, onClosed: () => {} }, 1, 'main');
  const stopper = new AbortController();
  const options = { consistency: 'strong', signal: stopper.signal, onEvent: () => {} } as const;
  const running = connection.run([stepOf({ sql, args: [] }, 0)], options);
  stopper.abort();
  connection.onLinkLost(new TidemarkError('UNAVAILABLE', 'the link broke'));
  await expect(running).rejects.toMatchObject({ code });
});
