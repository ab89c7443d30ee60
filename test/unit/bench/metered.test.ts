import { spawn } from 'node:child_process';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { Metered } from '../../../bench/metered.ts';
import { cpuTimeMs } from '../../../bench/process-io.ts';

describe.runIf(process.platform === 'linux')('CPU time', () => {
  it('includes child processes', async () => {
    // The shell itself waits.
    const shell = spawn('sh', ['-c', 'while :; do :; done & wait'], { detached: true, stdio: 'ignore' });
    try {
      const pids = [shell.pid!];
      await expect.poll(() => cpuTimeMs(pids)).toBeGreaterThan(100);
    } finally {
      process.kill(-shell.pid!, 'SIGKILL');
    }
  });

  it('is reported per operation, for each number of clients', async () => {
    let user = 0;
    const cpuUsage = vi.spyOn(process, 'cpuUsage').mockImplementation(() => ({ user, system: 0 }));
    onTestFinished(() => cpuUsage.mockRestore());
    const spend = async (ms: number): Promise<void> => {
      user += ms * 1_000;
      await new Promise(setImmediate);
    };
    const metered = new Metered(
      {
        name: 'a',
        crew: async (clients) => ({
          operations: Array.from({ length: clients }, () => () => spend(clients === 1 ? 5 : 20)),
          close: () => {},
        }),
      },
      [],
    );
    for (const clients of [1, 2]) {
      const crew = await metered.crew(clients);
      for (let round = 0; round < 3; round += 1) for (const operate of crew.operations) await operate();
      await crew.close();
    }
    expect([metered.spentMs(1), metered.spentMs(2)]).toEqual([5, 20]);
    expect(metered.spentMs(3)).toBeNull();
  });
});
