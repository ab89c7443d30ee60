/** `tidemark health` names a wrong clock, and still succeeds. */
import { Command } from 'commander';
import { expect, it, onTestFinished, vi } from 'vitest';
import { addHealthCommand } from '../../../../cli/commands/health.ts';
import type { CliContext } from '../../../../cli/terminal/context.ts';
import { GrpcStorageNodeClient } from '../../../../src/adapters/grpc/client.ts';
import { startTestServer } from '../../../support/clients/hrana-server.ts';

async function health(...args: string[]): Promise<string> {
  const written: string[] = [];
  const program = new Command();
  const stdout = { write: (text: string) => written.push(text) };
  addHealthCommand(program, { env: {}, stdout } as unknown as CliContext);
  await program.parseAsync(['health', ...args], { from: 'user' });
  return written.join('');
}

it('names the clock of either kind of node', async () => {
  const server = await startTestServer({ warning: () => 'its clock is wrong' });
  onTestFinished(() => server.close());
  expect(await health('--url', server.url)).toBe('ready, but its clock is wrong\n');

  const call = vi.spyOn(GrpcStorageNodeClient.prototype, 'call');
  onTestFinished(() => call.mockRestore());
  const storageHealth = (nowMs: () => number): Promise<string> => {
    call.mockImplementation(async () => ({ segments: [], nowMicros: nowMs() * 1_000 }) as never);
    return health('--storage-node', new URL(server.url).host);
  };
  expect(await storageHealth(() => Date.now() - 7_200_000)).toContain("2.0 hours behind this machine's");
  expect(await storageHealth(Date.now)).not.toContain('clock');
  expect(await storageHealth(() => 0)).not.toContain('clock');
});
