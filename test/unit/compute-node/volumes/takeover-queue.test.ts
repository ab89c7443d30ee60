/** The limits on running and waiting takeovers. */
import { expect, it } from 'vitest';
import {
  MAX_RUNNING,
  MAX_WAIT_MS,
  MAX_WAITING,
  STUCK_AFTER_MS,
  TakeoverQueue,
} from '../../../../compute-node/volumes/takeover-queue.ts';
import type { TidemarkError } from '../../../../src/base/errors.ts';
import { ManualTimers } from '../../../support/manual-timers.ts';

function queueOf(count: number) {
  const timers = new ManualTimers();
  const queue = new TakeoverQueue(timers);
  const begun: { readonly at: number; succeed(): void; fail(error: Error): void }[] = [];
  const refused: number[] = [];
  const add = (at: number): void =>
    void queue
      .run(`v${at}`, () => new Promise<void>((succeed, fail) => begun.push({ at, succeed, fail })))
      .catch(({ code }: TidemarkError) => code === 'OVERLOADED' && refused.push(at));
  for (let at = 0; at < count; at++) add(at);
  return { timers, begun, refused, add };
}

it('passes a place on in the order of arrival, after a success or a failure', async () => {
  const { timers, begun } = queueOf(MAX_RUNNING + 3);
  begun[5]?.succeed();
  begun[2]?.fail(new Error('no quorum'));
  await timers.pass(0);
  expect(begun.slice(MAX_RUNNING).map(({ at }) => at)).toEqual([MAX_RUNNING, MAX_RUNNING + 1]);
});

it('keeps a place that no takeover waits for', async () => {
  const { timers, begun, add } = queueOf(MAX_RUNNING);
  begun[0]?.succeed();
  await timers.pass(0);
  for (const at of [-1, -2]) add(at);
  expect(begun.at(-1)?.at).toBe(-1);
});

it('passes the place of a stuck takeover on, but only once', async () => {
  const { timers, begun } = queueOf(3 * MAX_RUNNING);
  await timers.pass(STUCK_AFTER_MS);
  begun[0]?.succeed();
  await timers.pass(0);
  expect(begun).toHaveLength(2 * MAX_RUNNING);
});

it('refuses at once when it is full', async () => {
  const { timers, refused } = queueOf(MAX_RUNNING + MAX_WAITING + 1);
  await timers.pass(0);
  expect(refused).toEqual([MAX_RUNNING + MAX_WAITING]);
});

it('refuses what has waited too long, and never begins it', async () => {
  const { timers, begun, refused } = queueOf(2 * MAX_RUNNING + 1);
  await timers.pass(MAX_WAIT_MS);
  await timers.pass(MAX_WAIT_MS);
  expect([begun.length, refused, timers.pending]).toEqual([2 * MAX_RUNNING, [2 * MAX_RUNNING], 0]);
});
