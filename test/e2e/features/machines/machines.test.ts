/** The life of a cluster of machines, from `init` to its recovery. The tests share it, and run in order. */
import { appendFileSync, copyFileSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { Agent } from 'node:https';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { AdminClient } from '../../../../client/remote/admin.ts';
import { parseTarget } from '../../../../client/remote/target.ts';
import { INVITATION } from '../../../support/features/machines/command.ts';
import { type LocalMachine, LocalMachines } from '../../../support/features/machines/local-machines.ts';
import { installPackage } from '../../../support/processes/installed-package.ts';

const READY = /is ready at/;
const outer = new LocalMachines();
const installation = join(outer.folder, 'package');
const machines = new LocalMachines(installPackage(installation).main);
const store = join(machines.folder, 'store');
let [az1, az2, az3] = [] as unknown as [LocalMachine, LocalMachine, LocalMachine];
let rows = 0;

async function threeMachines(prefix: string, flags: readonly string[]) {
  const [first, second, third] = [
    await machines.add(`${prefix}1`),
    await machines.add(`${prefix}2`),
    await machines.add(`${prefix}3`),
  ];
  const invitation = await first.setUp(['init', ...flags]).prints(INVITATION);
  await second.setUp(['join', invitation]).prints(/This machine is az2/);
  third.setUp(['join', invitation]);
  await Promise.all([first, second, third].map(({ server }) => server?.prints(/tidemark proxy/)));
  return [first, second, third] as const;
}

/** Writes a row through the machine, and checks that it has all earlier ones. */
async function write(machine: LocalMachine, ...flags: string[]): Promise<void> {
  rows += 1;
  const sql = `INSERT INTO note VALUES ('secret row'); SELECT count(*) AS n FROM note`;
  expect(await machine.run('sql', '--url', machine.url, '--csv', '-e', sql, ...flags)).toMatch(`n\n${rows}`);
}

const newToken = (machine: LocalMachine): Promise<string> =>
  machine.run('token', 'create', '--volume', 'main', '--role', 'write', '--expires', 'never');
const kits = (): string[] => readdirSync(machines.folder).filter((name) => name.includes('recovery-kit'));

async function failure(machine: LocalMachine, ...args: string[]): Promise<string> {
  const command = machine.start(args);
  expect(await command.ended, command.output).not.toBe(0);
  return command.output;
}

beforeAll(async () => {
  [az1, az2, az3] = await threeMachines('m', ['--name', 'shop', '--backup', store]);
  await az1.run('sql', '-e', 'CREATE TABLE note(body)');
});
afterAll(() => machines.close().then(() => outer.close()));

it('is secure without a decision', async () => {
  await write(az2);
  expect(await az3.run('status')).toMatch(/^All is well.*tokens required +backup to .*encryption on/s);
  const ca = join(az1.directory, 'keys/ca.crt');
  const stranger = machines.start(['sql', '--url', az1.url, '--tls-ca', ca, '-e', 'SELECT 1']);
  await stranger.prints(/a token is required/);
  expect((await fetch(`${az1.url.replace('https', 'http')}/-/status`)).ok).toBe(false);
  for (const folder of [az1.directory, store])
    for (const entry of readdirSync(folder, { recursive: true, withFileTypes: true }))
      if (entry.isFile() && !entry.name.endsWith('.new'))
        expect(readFileSync(join(entry.parentPath, entry.name)).includes('secret row'), entry.name).toBe(
          false,
        );
});

it('stops a rolling restart at the first machine that does not come back, and mends it with the next', async () => {
  const settings = az2.read('settings.env');
  appendFileSync(join(az2.directory, 'settings.env'), 'TIDEMARK_SLOW_STATEMENT_MS=soon\n');
  expect(await failure(az2, 'serve', '--check')).toContain('"soon" is not a whole number');
  const token = await az1.run('token', 'create', '--role', 'admin', '--expires', '1h');
  const admin = new AdminClient(parseTarget(az1.url, token, new Agent({ ca: az1.read('keys/ca.crt') })));
  await expect(admin.call('POST /-/machines/NAME/restart', { names: ['az2'] }, 0)).rejects.toThrow(
    /az2 was not restarted.*"soon"/,
  );

  writeFileSync(join(az2.directory, 'settings.env'), `${settings}TIDEMARK_AUTH_KEYS=/no/such.pub\n`);
  const output = await failure(az1, 'restart', '--rolling', '--timeout', '30s');
  expect(output).toMatch(/az1 is back.*az2 has not come back: .*such\.pub/s);
  expect(az3.server?.output).not.toContain('Restarting');
  await write(az3);

  // An administrator's token is enough, and the new version is picked up.
  writeFileSync(join(az2.directory, 'settings.env'), settings);
  const manifest = join(installation, 'package.json');
  writeFileSync(
    manifest,
    JSON.stringify({ ...JSON.parse(readFileSync(manifest, 'utf8')), version: '9.9.9' }),
  );
  const remote = ['--url', [az1.url, az3.url].join(), '--tls-ca', join(az1.directory, 'keys/ca.crt')];
  const weak = machines.start(['restart', '--rolling', ...remote, '--auth-token', await newToken(az1)]);
  await weak.prints(/FORBIDDEN/);
  const restarted = await machines.start(['restart', '--rolling', ...remote, '--auth-token', token]).result();
  expect(restarted.match(/az\d(?= is back, with version 9\.9\.9)/g)).toEqual(['az2', 'az1', 'az3']);
  expect(restarted).toContain('tidemark upgrade');
  await write(az2);
});

it('replaces the machine that ran `init`, and locks it out', async () => {
  const old = az1;
  await old.crash();
  await write(az2);
  expect(await az2.run('status')).toMatch(/machine az1 does not respond.*--replace az1/s);
  expect(await failure(az2, 'restart', '--rolling')).toContain('no machine was restarted');

  az1 = await machines.add('replacement');
  await az1.setUp(['join', await az3.invite(), '--replace', 'az1']).prints(READY);
  await write(az1);
  await expect.poll(() => az2.run('status'), { interval: 1_000 }).toMatch(/^All is well/);

  const keys = (name: string): string => join(old.directory, 'keys', name);
  const asOld = [
    '--tls-cert',
    keys('machine.crt'),
    '--tls-key',
    keys('machine.key'),
    '--cluster-ca',
    keys('machines.crt'),
  ];
  const health = await failure(old, 'health', '--storage-node', `127.0.0.1:${az2.port + 2}`, ...asOld);
  expect(health).toContain('accepts only certificates signed by its cluster CA');
  expect(await failure(old, 'serve')).toContain('this machine has been replaced');
});

it('has every row on the replacement, when another machine is lost and replaced at its own address', async () => {
  await az2.crash();
  await write(az1);
  const reinstalled = await machines.add('reinstalled');
  const place = ['--port', String(az2.port)];
  const invitation = await az1.invite();
  const forgetful = reinstalled.setUp(['join', invitation, ...place, '--zone', 'az2']);
  await forgetful.prints(/is the address of the machine az2.*--replace az2/s);
  await forgetful.ended;
  await reinstalled.setUp(['join', invitation, ...place, '--replace', 'az2']).prints(READY);
  az2 = Object.assign(reinstalled, { port: az2.port });
  await write(az2);
});

it('adds a fourth machine as a spare, and lets it go when its nodes are removed', async () => {
  const spare = await machines.add('spare');
  const server = spare.setUp(['join', await az2.invite(), '--zone', 'az3']);
  await server.prints(/az3-2 is ready/);
  await write(spare);
  expect(await az1.run('node', 'list')).toMatch(/az3-2-a .* up .*az3-2-b .* up/s);
  for (const node of ['az3-2-a', 'az3-2-b']) await az1.run('node', 'remove', node);
  await server.prints(/has been removed from its cluster/);
  await expect.poll(() => az1.run('status'), { interval: 1_000 }).toMatch(/^All is well/);
});

it('ends all that a stolen disk opens, and recovers on new machines from the new kit alone', async () => {
  const [oldKit] = kits();
  const stolen = {
    token: await newToken(az1),
    ca: join(machines.folder, 'old.crt'),
    key: join(machines.folder, 'old.key'),
  };
  copyFileSync(join(az1.directory, 'keys/ca.crt'), stolen.ca);
  copyFileSync(join(az1.directory, 'keys/master.key'), stolen.key);
  // The cluster has recorded its backup, so the kit must not depend on this machine's settings.
  writeFileSync(
    join(az3.directory, 'settings.env'),
    az3.read('settings.env').replace(/^TIDEMARK_BACKUP=.*/m, ''),
  );
  expect(await az3.run('rotate', '--yes')).toContain('The old keys of the cluster no longer work');

  await expect
    .poll(() => az1.start(['sql', '--auth-token', stolen.token, '-e', 'SELECT 1']).ended)
    .not.toBe(0);
  await machines.start(['health', '--url', az1.url, '--tls-ca', stolen.ca]).prints(/certificate/);
  await machines
    .start(['restore', store, 'main', '--file', 'x', '--encryption-key-file', stolen.key])
    .prints(/WRONG_KEY/);
  const token = await newToken(az2);
  await write(az3, '--auth-token', token);

  await expect.poll(() => az1.run('backup', 'status')).toContain('up to date');
  for (const machine of [az1, az2, az3]) await machine.crash();
  const kit = kits().find((name) => name !== oldKit) as string;
  const [first, , last] = await threeMachines('recovered', ['--recover', kit]);
  expect(last.server?.output).toContain(`tidemark restore ${store} '*'`);
  expect(kits()).toHaveLength(3);
  await last.run('restore', store, '*');
  await write(first, '--auth-token', token);
});
