import { expect, it, vi } from 'vitest';
import { LogThrottle } from '../../../../storage-node/driver/log-throttle.ts';

it('counts the lines beyond its limit, and lets other messages and the next period through', () => {
  const log = vi.fn();
  const throttle = new LogThrottle({ log });
  const warn = (message: string) => throttle.log({ kind: 'log', level: 'warn', message });
  for (let line = 0; line < 1_000; line += 1) warn('frequent');
  warn('rare');
  throttle.onTick(10_000);
  warn('frequent');
  expect(log.mock.calls.slice(200)).toEqual([
    ['warn', 'rare', undefined],
    ['warn', 'frequent', { omittedLines: 800 }],
    ['warn', 'frequent', undefined],
  ]);
});
