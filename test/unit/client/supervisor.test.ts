/** The supervisor of a local cluster's or a machine's process. */
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { Supervisor, type SupervisorEvent } from '../../../client/local-cluster/supervisor.ts';

it('goes on trying when it cannot open the log', async () => {
  const events: SupervisorEvent[] = [];
  const logPath = join(import.meta.dirname, 'no-such-folder/node.log');
  const spec = {
    name: 'node',
    commandPath: '',
    args: [],
    nodeArgs: [],
    env: {},
    logPath,
    onNotice: () => {},
  };
  const supervisor = new Supervisor(spec, (event) => events.push(event));
  await expect(supervisor.restart()).rejects.toThrow('ENOENT');
  await expect.poll(() => events.filter(({ kind }) => kind === 'restart-failed').length).toBeGreaterThan(1);
  await supervisor.stop(0);
});
