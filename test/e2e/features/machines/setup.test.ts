/** `init` and `join` with bad input and interruptions. No test here completes a cluster, so no node runs. */
import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { Agent } from 'node:https';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { formatInvitation, parseInvitation } from '../../../../cli/features/machines/invitation.ts';
import { newAuthority } from '../../../../cli/features/machines/key-sets.ts';
import { BUILD_VERSION } from '../../../../src/adapters/build-info.ts';
import { callAgent } from '../../../../src/adapters/machine-calls.ts';
import { issueCertificate } from '../../../../src/adapters/tls/issue.ts';
import { type Command, INVITATION } from '../../../support/features/machines/command.ts';
import { type LocalMachine, LocalMachines } from '../../../support/features/machines/local-machines.ts';
import { installPackage } from '../../../support/processes/installed-package.ts';

const INIT = ['init', '--name', 'shop', '--no-backup'];
const preload = (name: string): string =>
  `--import=${new URL(`../../../support/features/machines/${name}.mjs`, import.meta.url).href}`;

const machines = new LocalMachines();
afterAll(() => machines.close());

async function refusal(command: Command): Promise<string> {
  expect(await command.ended, command.output).not.toBe(0);
  return command.output;
}

function call(machine: LocalMachine, route: string, body: object): Promise<unknown> {
  const trusting = new Agent({ ca: machine.read('keys/ca.crt') });
  return callAgent(trusting, `https://127.0.0.1:${machine.port + 1}/${route}`, body);
}

describe('init', () => {
  it.for([
    [['--name', 'shop'], 'needs a backup'],
    [['--no-backup'], 'needs a name'],
    [['--name', 'My Shop', '--no-backup'], 'not a valid name'],
    [['--name', 'shop', '--backup', 's3:bucket'], 'missing //'],
    [[...INIT.slice(1), '--address', '0.0.0.0'], 'not an address'],
    [[...INIT.slice(1), '--address', '127.0.0.1:8080'], 'its own flag, --port'],
    [[...INIT.slice(1), '--address', '192.0.2.1'], 'does not have the address'],
    [[...INIT.slice(1), '--https-cert', 'a.crt', '--https-key', 'a.key'], 'there is no file'],
    [[...INIT.slice(1), '--encryption-key-command', 'false'], 'key command exited'],
    [['--recover', import.meta.filename], 'not a recovery kit'],
  ] as const)('refuses %j, and creates nothing', async ([flags, message]) => {
    const machine = await machines.add('refused/deep');
    expect(await refusal(machine.setUp(['init', ...flags]))).toContain(message);
    expect(readdirSync(machines.folder)).not.toContain('refused');
  });

  it("refuses a certificate for clients that lacks the machine's address", async () => {
    const { cert, key } = issueCertificate(
      newAuthority(),
      'web',
      ['db.example.com'],
      Date.now() + 86_400_000,
    );
    writeFileSync(join(machines.folder, 'web.pem'), cert + key);
    const machine = await machines.add('misnamed');
    const own = ['--https-cert', 'web.pem', '--https-key', 'web.pem'];
    expect(await refusal(machine.setUp([...INIT, ...own]))).toContain('does not name 127.0.0.1');
  });

  it('refuses a port that is taken', async () => {
    const machine = await machines.add('taken');
    await using _other = createServer().listen(machine.port + 3, '127.0.0.1');
    expect(await refusal(machine.setUp(INIT))).toContain(
      `port ${machine.port + 3} on 127.0.0.1 is already in use`,
    );
    expect(machine.exists).toBe(false);
  });

  it('leaves the data of `up` alone, and `serve` creates nothing in an empty mount point', async () => {
    const machine = await machines.add('mounted');
    mkdirSync(machine.directory);
    expect(await refusal(machine.serve())).toContain('that its disk is mounted');
    expect(readdirSync(machine.directory)).toEqual([]);
    writeFileSync(join(machine.directory, 'cluster.json'), '{}');
    expect(await refusal(machine.setUp(INIT))).toContain('has the data of `tidemark up`');
    expect(readdirSync(machine.directory)).toEqual(['cluster.json']);
  });

  it("keeps a client's token in the shell from becoming the administrator's", async () => {
    const machine = await machines.add('shell');
    const shell = { TIDEMARK_AUTH_TOKEN: 'a-readers-token', TIDEMARK_SLOW_STATEMENT_MS: '100' };
    await machine.setUp(INIT, shell).prints(INVITATION);
    await machine.crash();
    expect(machine.read('settings.env')).toContain('TIDEMARK_SLOW_STATEMENT_MS=100');
    expect(machine.read('settings.env')).not.toContain('a-readers-token');
  });
});

describe('join', () => {
  let first: LocalMachine;
  let invitation: string;
  beforeAll(async () => {
    first = await machines.add('first');
    invitation = await first.setUp(INIT).prints(INVITATION);
  });

  /** Checks that neither side has changed. */
  async function refusedJoin(attempt: (machine: LocalMachine) => Command): Promise<string> {
    const before = first.read('machine.json');
    const machine = await machines.add('newcomer');
    const output = await refusal(attempt(machine));
    expect(machine.exists).toBe(false);
    expect(first.read('machine.json')).toBe(before);
    return output;
  }
  const joining = (text: string, ...flags: string[]) =>
    refusedJoin((one) => one.setUp(['join', text, ...flags]));

  it('refuses a mistyped invitation without quoting it', async () => {
    const output = await joining(invitation.slice(0, -3));
    expect(output).toContain('mistyped or incomplete');
    expect(output).not.toContain(invitation.slice(10, 40));
  });

  it('refuses an expired invitation', async () => {
    const brief = await first.invite('--expires', '1s');
    await sleep(1_000);
    expect(await joining(brief)).toContain('the invitation expired at');
  });

  it('sends no secret to a server that does not match the pin', async () => {
    const refusals = (): number => first.server?.output.split('refused a request').length ?? 0;
    const before = refusals();
    const foreign = formatInvitation({ ...parseInvitation(invitation), pin: `sha256:${'0'.repeat(64)}` });
    expect(await joining(foreign)).toContain('does not match the pin');
    expect(refusals()).toBe(before);
  });

  it('refuses a zone that is taken, and the replacement of a machine that is alive or unknown', async () => {
    expect(await joining(invitation, '--zone', 'az1')).toContain('the zone az1 is taken');
    expect(await joining(invitation, '--replace', 'az1')).toContain('az1 is alive');
    expect(await joining(invitation, '--replace', 'az7')).toContain('no machine named az7');
  });

  it('refuses a wrong clock', async () => {
    const late = { NODE_OPTIONS: preload('shifted-clock'), CLOCK_SHIFT_MS: '-600000' };
    const output = await refusedJoin((one) => one.setUp(['join', invitation], late));
    expect(output).toMatch(/clock is 6\d\d s behind/);
  });

  it('refuses another version', async () => {
    const folder = join(machines.folder, 'other-release');
    const other = new LocalMachines(installPackage(folder).main);
    onTestFinished(() => other.close());
    const manifest = join(folder, 'package.json');
    writeFileSync(
      manifest,
      JSON.stringify({ ...JSON.parse(readFileSync(manifest, 'utf8')), version: '9.9.9' }),
    );
    const machine = await other.add('newer');
    expect(await refusedJoin(() => machine.setUp(['join', invitation]))).toContain('has Tidemark 9.9.9');
  });

  it('refuses an address at which the inviter does not reach the newcomer', async () => {
    const { secret } = parseInvitation(invitation);
    const { port } = await machines.add('silent');
    const own = {
      version: BUILD_VERSION,
      nowMs: Date.now(),
      authority: newAuthority().cert,
      greeting: 'hello',
    };
    const before = first.read('machine.json');
    await expect(call(first, 'join', { ...own, secret, host: '127.0.0.1', port })).rejects.toThrow(
      `az1 cannot reach the new machine: 127.0.0.1:${port} is unreachable`,
    );
    expect(first.read('machine.json')).toBe(before);
  });

  it("refuses another cluster's directory", async () => {
    const other = await machines.add('other');
    await other.setUp(['init', '--name', 'blog', '--no-backup']).prints(INVITATION);
    await other.crash();
    const before = other.read('machine.json');
    expect(await refusal(other.setUp(['join', invitation]))).toContain('belongs to the cluster blog');
    expect(await refusal(other.setUp(INIT))).toContain('belongs to the cluster blog');
    expect(other.read('machine.json')).toBe(before);
  });

  it('admits as many machines as the invitation states, and leaves inviting to the first', async () => {
    const single = await first.invite('--machines', '1');
    const second = await machines.add('second');
    await second.setUp(['join', '-'], {}, `${single}\r\n`).prints(/az2: it waits for one more machine/);
    expect(await joining(single)).toContain('has admitted all the machines');
    expect(await refusal(second.start(['status']))).toMatch(
      /az1 is not ready: it waits for one more.*tidemark serve/s,
    );
    expect(await refusal(second.start(['invite']))).toContain('only its first one can invite');
    for (const secret of ['machine.json', 'settings.env', 'keys/master.key', 'keys/admin.token'])
      expect(statSync(join(second.directory, secret)).mode & 0o077).toBe(0);
  });

  it('tells a stranger nothing, and limits and logs its attempts without any secret', async () => {
    for (const route of ['sync', 'invite', 'report', 'keys', 'restart'])
      await expect(call(first, route, {})).rejects.toMatchObject({ code: 'UNAUTHORIZED' });
    const codes: string[] = [];
    // A minute's window may end in between.
    while (!codes.includes('OVERLOADED') && codes.length <= 20)
      codes.push(await call(first, 'join', { secret: 'guess' }).then(String, ({ code }) => code));
    expect(new Set(codes)).toEqual(new Set(['UNAUTHORIZED', 'OVERLOADED']));
    await first.server?.prints(/refused a request to join.*does not know the invitation/);
    const kept = first.read('machine.json') + first.server?.output.replace(invitation, '');
    expect(kept).not.toContain(parseInvitation(invitation).secret);
    expect(kept).not.toMatch(INVITATION);
  });
});

it('continues `init` and `join` after a kill at each step', async () => {
  const repeat = async (machine: LocalMachine, args: string[], goal: RegExp): Promise<string> => {
    const STEPS_FILE = `${machine.directory}.steps`;
    writeFileSync(STEPS_FILE, '');
    for (;;) {
      const command = machine.setUp(args, { NODE_OPTIONS: preload('die-at-each-step'), STEPS_FILE });
      const reached = await command.prints(goal).catch(() => null);
      if (reached !== null) {
        expect(readFileSync(STEPS_FILE, 'utf8')).toMatch(/before machine\.json.*after admin\.token/s);
        return reached;
      }
      expect(await command.ended, command.output).toBeNull();
    }
  };
  const [first, second] = [await machines.add('killed-first'), await machines.add('killed-second')];
  await repeat(first, ['init', '--name', 'killed', '--backup', 'store'], INVITATION);
  const kits = readdirSync(machines.folder).filter((name) => /^killed-recovery-kit.*json$/.test(name));
  expect(kits).toHaveLength(1);
  expect(readFileSync(join(machines.folder, kits[0]!), 'utf8')).toContain(
    first.read('keys/master.key').trim(),
  );

  await repeat(second, ['join', await first.invite('--machines', '1')], /az2: it waits for one more machine/);
  expect(first.read('keys/machines.crt').match(/BEGIN/g)).toHaveLength(2);
  expect(second.read('keys/master.key')).toBe(first.read('keys/master.key'));
});
