/** `token create` covers all volumes, or a name's later volumes, only on request. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { Command } from 'commander';
import { decodeJwt } from 'jose';
import { afterAll, expect, it, vi } from 'vitest';
import { addTokenCommand } from '../../../../cli/commands/token.ts';
import type { CliContext } from '../../../../cli/terminal/context.ts';
import { AdminClient } from '../../../../client/remote/admin.ts';
import { ed25519 } from '../../../support/clients/token-maker.ts';
import { extendToken } from '../../../../cli/features/tenants/token.ts';

const BINDING = { name: 'acme', identity: 'i', generation: 3 };
const folder = mkdtempSync(join(tmpdir(), 'tidemark-token-'));
const env = { TIDEMARK_TOKEN_KEY: join(folder, 'key') };
writeFileSync(env.TIDEMARK_TOKEN_KEY, ed25519().privateKey.export({ type: 'pkcs8', format: 'pem' }));
vi.spyOn(AdminClient.prototype, 'call').mockResolvedValue(BINDING);
afterAll(() => rmSync(folder, { recursive: true }));

async function create(flags: string): Promise<object> {
  const stdout = new PassThrough();
  const program = new Command().exitOverride();
  const context = { env, stdout } as unknown as CliContext;
  addTokenCommand(program, context);
  extendToken(program, context);
  await program.parseAsync(`token create --expires never ${flags}`.split(' '), { from: 'user' });
  return decodeJwt(String(stdout.read()).trim());
}

it.each([
  ['--volume acme', { p: {}, tidemark_bound: { ...BINDING, role: 'read' } }],
  ['--volume acme --history', { p: {}, tidemark_bound: { ...BINDING, role: 'read', history: true } }],
  ['--volume acme --unbound', { p: { ro: { ns: ['acme'] } } }],
  ['--volume *', { p: { ro: { ns: ['*'] } } }],
  ['--role admin', { p: { admin: { ns: ['*'] } } }],
])('signs %s', async (flags, claims) => {
  expect(await create(flags)).toEqual({ ...claims, iat: expect.any(Number) });
});

it.each([
  ['--role read', "--volume '*'"],
  ['--grant acme=write', "--volume '*'"],
  ['--volume acme --role admin', '--unbound'],
  ['--volume acme --grant main=read', '--unbound'],
])('refuses %s', async (flags, advice) => {
  await expect(create(flags)).rejects.toMatchObject({ nextStep: expect.stringContaining(advice) });
});
