/** `drop` holds out no backup that does not exist. */
import { PassThrough } from 'node:stream';
import { Command } from 'commander';
import { expect, it, onTestFinished } from 'vitest';
import { addTimelineCommands } from '../../../../cli/commands/timelines.ts';
import type { CliContext } from '../../../../cli/terminal/context.ts';
import { sendJson } from '../../../../compute-node/server/admin/http.ts';
import { startTestServer } from '../../../support/clients/hrana-server.ts';

it.each([
  [{ isBackedUp: false }, 'It has no backup'],
  [{}, 'Only a backup can restore it'],
])('asks about a volume with the settings %j: %s', async (settings, risk) => {
  const server = await startTestServer({ admin: (_request, response) => sendJson(response, 200, settings) });
  onTestFinished(() => server.close());
  const [stdin, stdout, stderr] = [new PassThrough(), new PassThrough(), new PassThrough()];
  const program = new Command().exitOverride();
  addTimelineCommands(program, {
    stdin,
    stdout,
    stderr,
    env: { TIDEMARK_URL: server.url },
    finishWithoutReader: () => {},
  } as unknown as CliContext);
  await expect(program.parseAsync(['drop', 'one'], { from: 'user' })).rejects.toThrow(risk);
});
