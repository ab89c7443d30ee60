import { uptime } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { nodeClock } from '../../../../src/adapters/clock.ts';

it("reads the machine's uptime anew each time", async () => {
  for (let i = 0; i < 3; i++) {
    const [before, read, after] = [uptime() * 1_000, nodeClock.uptimeMs(), uptime() * 1_000];
    expect(read).toBeGreaterThanOrEqual(before);
    expect(read).toBeLessThanOrEqual(after);
    await sleep(20);
  }
});
