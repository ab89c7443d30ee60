/** Hosts on one network. Each has its own network namespace, working folder, `/etc`, `/run`, `/var/lib` and temporary folder. */
import { execFileSync } from 'node:child_process';
import { chmodSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { unlessThrown } from '../../../../src/base/errors.ts';
import { Networks } from '../../../chaos/places/networks.ts';
import { ROOT } from '../../processes/real-cluster.ts';
import { Command } from './command.ts';

type Variables = Readonly<Record<string, string | undefined>>;

/** A stand-in for systemd. It has the real one check the unit, and starts the unit's command as the unit's user. */
const SYSTEMCTL = `#!/bin/sh
set -e
unit=/etc/systemd/system/tidemark.service
setting() { sed -n "s/^$1=//p" $unit; }
case "$*" in
  daemon-reload) complaints=$(systemd-analyze verify $unit 2>&1); [ -z "$complaints" ] || { echo "$complaints" >&2; exit 1; } ;;
  'enable --now tidemark.service')
    exec </dev/null >>/var/lib/journal.log 2>&1
    cd /
    eval "set -- $(setting ExecStart)"
    setsid setpriv --reuid $(setting User) --regid $(setting User) --clear-groups --no-new-privs env -i AWS_EC2_METADATA_DISABLED=true "$@" & ;;
  *) echo "unexpected: systemctl $*" >&2; exit 1 ;;
esac
`;

export class Hosts {
  readonly networks: Networks;
  readonly folder = mkdtempSync(join(tmpdir(), 'tidemark-hosts-'));
  readonly #names: readonly string[];
  readonly #variables: Variables;

  /** Each host has the package installed for all users, unless `main` names another command. */
  static async open(names: readonly string[], variables: Variables = {}, main?: string): Promise<Hosts> {
    return new Hosts(await Networks.open(names), names, variables, main);
  }

  private constructor(networks: Networks, names: readonly string[], variables: Variables, main?: string) {
    this.networks = networks;
    this.#names = names;
    this.#variables = variables;
    chmodSync(this.folder, 0o755);
    const installed = join(this.folder, 'package');
    for (const part of ['bin', 'package/node_modules'])
      mkdirSync(join(this.folder, part), { recursive: true });
    execFileSync('cp', ['-r', join(ROOT, 'dist'), join(ROOT, 'package.json'), installed]);
    symlinkSync(join(ROOT, 'node_modules'), join(this.folder, 'node_modules'));
    const programs = {
      tidemark: `#!/bin/sh\nexec node "${main ?? join(installed, 'dist/cli/main.js')}" "$@"\n`,
      sudo: '#!/bin/sh\nexec env "$@"\n',
      systemctl: SYSTEMCTL,
    };
    for (const [name, text] of Object.entries(programs))
      writeFileSync(join(this.folder, 'bin', name), text, { mode: 0o755 });
    for (const name of names) {
      for (const part of ['lib', 'tmp', 'run/systemd/system'])
        mkdirSync(join(this.folder, name, part), { recursive: true });
      execFileSync('cp', ['-a', '/etc', join(this.folder, name)]);
    }
  }

  /** Returns the address at which the other hosts and this process reach a host. */
  addressOf(name: string): string {
    return this.networks.placeOf(name).host as string;
  }

  /** Starts a line of shell. */
  start(name: string, line: string, variables: Variables = {}): Command {
    const cwd = join(this.folder, name);
    const [program = '', ...enter] = this.networks.placeOf(name).command ?? [];
    const env = {
      PATH: `${join(this.folder, 'bin')}:${dirname(process.execPath)}:${process.env.PATH}:/usr/sbin`,
      HOME: cwd,
      TMPDIR: join(cwd, 'tmp'),
      AWS_EC2_METADATA_DISABLED: 'true',
      ...this.#variables,
      ...variables,
    };
    const mounts = ['lib /var/lib', 'etc /etc', 'run /run', `"${ROOT}/node_modules" ../package/node_modules`];
    const script = `set -e; ${mounts.map((pair) => `mount --bind ${pair}; `).join('')}${line}`;
    return new Command(program, [...enter, 'unshare', '--mount', 'sh', '-c', script], { cwd, env });
  }

  run(name: string, line: string, variables: Variables = {}): Promise<string> {
    return this.start(name, line, variables).result();
  }

  /** Signals every process of a host. */
  signal(name: string, signal: NodeJS.Signals): void {
    for (const pid of this.networks.processesOf(name)) unlessThrown(() => process.kill(pid, signal), false);
  }

  /** Its packets stop first, so nobody hears that its connections have ended. */
  async switchOff(name: string): Promise<void> {
    await this.networks.unplug(name);
    this.#kill(name);
  }

  async close(): Promise<void> {
    for (const name of this.#names) this.#kill(name);
    await this.networks.close();
    rmSync(this.folder, { recursive: true, force: true, maxRetries: 5 });
  }

  /** A supervisor that is stopped first cannot start a process between the listing and the kill. */
  #kill(name: string): void {
    this.signal(name, 'SIGSTOP');
    this.signal(name, 'SIGKILL');
  }
}
