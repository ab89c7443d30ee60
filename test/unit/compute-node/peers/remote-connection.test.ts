import { expect, it } from 'vitest';
import { stepOf } from '../../../../compute-node/engine/volume/queries.ts';
import { NOTHING_OPEN, type ToPrimary } from '../../../../compute-node/peers/messages.ts';
import { RemoteConnection } from '../../../../compute-node/peers/remote-connection.ts';
import { TidemarkError } from '../../../../src/base/errors.ts';
import { NO_LSN } from '../../../../src/log/lsn.ts';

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

it.each([
  [{ isUncommitted: true }, 'INTERRUPTED'],
  [{ isUncommitted: false }, 'OUTCOME_UNKNOWN'],
  [{}, 'OUTCOME_UNKNOWN'],
])('ends a cancelled script that fails midway, with the receipt %j, with %s', async (proof, code) => {
  const connection = new RemoteConnection({ send: () => {}, onClosed: () => {} }, 1, 'main');
  const stopper = new AbortController();
  const running = connection.runScript('DELETE FROM t; SELECT x', {
    consistency: 'strong',
    signal: stopper.signal,
  });
  stopper.abort();
  const error = { code: 'SQLITE_ERROR', message: 'no such column', extendedCode: null, offset: null };
  const end = { kind: 'failed', error: { kind: 'sql', error } } as const;
  const receipt = { volume: 'id' as never, ...proof };
  connection.onMessage({ kind: 'ended', connection: 1, run: 1, end, receipt, state: NOTHING_OPEN });
  await expect(running).rejects.toMatchObject({ code });
});

it('gives a primary that cannot trace no statement to run', async () => {
  const sent: ToPrimary[] = [];
  const connection = new RemoteConnection(
    { send: (message) => sent.push(message), onClosed: () => {} },
    1,
    'main',
  );
  const options = { consistency: 'strong', isTraced: true, onEvent: () => {} } as const;
  const running = connection.run([stepOf({ sql: 'DELETE FROM t', args: [] }, 0)], options);
  expect(sent).toMatchObject([{ kind: 'run', program: { steps: [] } }]);
  const end = { kind: 'result', result: { lsn: NO_LSN, isAutocommit: true } } as const;
  connection.onMessage({ kind: 'ended', connection: 1, run: 1, end, state: NOTHING_OPEN });
  await expect(running).rejects.toThrow('the statement was not run');
});
