import { Command } from 'commander';
import { afterEach, expect, it, vi } from 'vitest';
import { addHealthCommand } from '../../../../cli/commands/health.ts';
import type { CliContext } from '../../../../cli/terminal/context.ts';
import { AdminClient } from '../../../../client/remote/admin.ts';

afterEach(() => void vi.restoreAllMocks());

it.each([
  ['{"ready":false,"reason":"it is cut off"}', 'it is cut off'],
  ['{"reason":"it is cut off","warning":"its clock is wrong"}', 'it is cut off; its clock is wrong'],
  ['no healthy upstream\n', 'no healthy upstream'],
])('says in words why a compute node is not ready: %j', async (body, why) => {
  vi.spyOn(AdminClient.prototype, 'answers').mockResolvedValue({ ok: false, status: 503, body, headers: {} });
  const program = new Command().exitOverride();
  addHealthCommand(program, { env: {} } as CliContext);
  await expect(program.parseAsync(['health'], { from: 'user' })).rejects.toMatchObject({
    code: 'UNAVAILABLE',
    message: `the compute node is not ready (HTTP 503): ${why}`,
  });
});
