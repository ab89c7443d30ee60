/** `clone --reset` asks before it replaces a volume that has no expiry. */
import { PassThrough } from 'node:stream';
import { Command } from 'commander';
import { expect, it, onTestFinished } from 'vitest';
import { addTimelineCommands } from '../../../../../cli/commands/timelines.ts';
import type { CliContext } from '../../../../../cli/terminal/context.ts';
import { ROUTE_TABLE } from '../../../../../compute-node/main/route-table.ts';
import type { ComputeNode } from '../../../../../compute-node/node.ts';
import { adminHandler } from '../../../../../compute-node/server/admin/handler.ts';
import { startTestServer } from '../../../../support/clients/hrana-server.ts';
import { memoryBlocks } from '../../../../support/compute/memory-blocks.ts';
import { extendClone } from '../../../../../cli/features/previews/clone.ts';

const VOLUMES = [{ name: 'tenant' }, { name: 'preview', expiresAtMicros: 1 }];

it.each([
  ['tenant', null, false],
  ['tenant --expires-in 1h', null, false],
  ['tenant', 'no', false],
  ['tenant', 'y', true],
  ['tenant --yes', null, true],
  ['preview', null, true],
  ['free', null, true],
])('clone main --reset %s, answered with %s, resets: %s', async (words, answer, isReset) => {
  let wasReset = false;
  const make = async () => {
    wasReset = true;
    return { from: { name: 'main', point: { lsn: 1 }, committedAtMicros: null } };
  };
  const node = {
    timelines: { volumePage: async () => ({ volumes: VOLUMES }) },
    features: { previews: { make } },
    copies: { readable: async () => () => true },
    blocks: memoryBlocks(),
  };
  const identity = { computeId: 'c1', version: '0', url: '', uptimeMs: 0 };
  const server = await startTestServer({
    admin: adminHandler(ROUTE_TABLE, node as unknown as ComputeNode, identity),
  });
  onTestFinished(() => server.close());
  const stdin = Object.assign(new PassThrough(), { isTTY: answer !== null });
  const stderr = new PassThrough().once('data', () => stdin.write(`${answer}\n`));
  const context = { stdin, stdout: new PassThrough(), stderr, env: { TIDEMARK_URL: server.url } };
  const program = new Command().exitOverride();
  addTimelineCommands(program, context as unknown as CliContext);
  extendClone(program, context as unknown as CliContext);
  const run = program.parseAsync(['clone', 'main', '--reset', ...words.split(' ')], { from: 'user' });
  if (isReset || answer !== null) await run;
  else await expect(run).rejects.toMatchObject({ nextStep: 'Add --yes to confirm.' });
  expect(wasReset).toBe(isReset);
});
