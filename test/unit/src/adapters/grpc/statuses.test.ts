/** Tests the message that a user gets for an unreachable storage node. */
import { status } from '@grpc/grpc-js';
import { expect, it } from 'vitest';
import { errorOfStatus } from '../../../../../src/adapters/grpc/statuses.ts';

it.each([
  [
    'No connection established. Last error: connect ECONNREFUSED 127.0.0.1:7100. Resolution note: ',
    'storage node az1-a: no connection: connect ECONNREFUSED 127.0.0.1:7100',
  ],
  ['No connection established. Last error: null. Resolution note: ', 'storage node az1-a: no connection'],
  ['it does not respond', 'storage node az1-a: it does not respond'],
])('%s', (details, message) => {
  expect(errorOfStatus('az1-a', { code: status.UNAVAILABLE, details })).toMatchObject({
    code: 'UNAVAILABLE',
    message,
  });
});
