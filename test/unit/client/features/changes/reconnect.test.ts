/** When the readers of a change stream connect again. */
import { afterEach, expect, it, vi } from 'vitest';
import { Reconnects } from '../../../../../client/features/changes/reconnect.ts';
import { TidemarkError } from '../../../../../src/base/errors.ts';

const lost = new TidemarkError('UNAVAILABLE', 'lost');
const overloaded = new TidemarkError('OVERLOADED', 'busy');
const setClock = (ms: number) => vi.spyOn(performance, 'now').mockReturnValue(ms);
afterEach(() => vi.restoreAllMocks());

it('lets a command give up after 30 seconds without progress, and reports each outage once', async () => {
  const outages: unknown[] = [];
  const reconnects = new Reconnects('command', (error) => outages.push(error));
  await expect(reconnects.pauseAfter(overloaded)).rejects.toBe(overloaded);
  setClock(0);
  await reconnects.pauseAfter(lost);
  setClock(31_000);
  await expect(reconnects.pauseAfter(lost)).rejects.toBe(lost);
  reconnects.noteProgress();
  await reconnects.pauseAfter(lost);
  expect(outages).toEqual([lost, lost]);
});

it('lets a service wait until its signal ends the pause', async () => {
  const reconnects = new Reconnects('service', () => {});
  setClock(0);
  await reconnects.pauseAfter(overloaded);
  setClock(86_400_000);
  const stop = new AbortController();
  const pause = reconnects.pauseAfter(lost, stop.signal);
  stop.abort('stopped');
  await expect(pause).rejects.toBe('stopped');
});
