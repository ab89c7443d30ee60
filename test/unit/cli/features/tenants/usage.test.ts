import { PassThrough } from 'node:stream';
import { Command } from 'commander';
import { afterEach, expect, it, vi } from 'vitest';
import { addUsageCommand } from '../../../../../cli/features/tenants/usage.ts';
import type { CliContext } from '../../../../../cli/terminal/context.ts';
import { AdminClient } from '../../../../../client/remote/admin.ts';

afterEach(() => void vi.restoreAllMocks());

it('asks for a partial report only on request, and says what that lacks', async () => {
  const call = vi.spyOn(AdminClient.prototype, 'call').mockResolvedValue({
    volumes: [],
    missingNodes: [],
    omittedTenants: 1,
    next: null,
  });
  const stderr = new PassThrough({ encoding: 'utf8' });
  const context = { env: {}, stdout: new PassThrough(), stderr, setExitCode: vi.fn() };
  const program = new Command().exitOverride();
  addUsageCommand(program, context as unknown as CliContext);
  await program.parseAsync(['usage', '--json', '--partial'], { from: 'user' });
  expect(stderr.read()).toContain('dropped volumes are left out (1)');
  expect(call.mock.lastCall).toMatchObject(['GET /-/usage', { query: { partial: true } }]);
});
