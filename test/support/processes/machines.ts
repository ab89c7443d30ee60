/**
 * Follows a page of the manual as typed. Each address on the page is a machine with its own network namespace, `/var/lib` and
 * temporary folder. Only the deadlines and the journals' size differ. A line of a block of `sh` names its machine in a comment.
 */
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished } from 'vitest';
import { MAX_DEADLINE_FACTOR } from '../../../src/base/deadlines.ts';
import { Networks } from '../../chaos/places/networks.ts';
import { BLOCK, normalized, patternOf, untilFirstLine } from './guide.ts';
import { MAIN } from './real-cluster.ts';

const ROOT = join(import.meta.dirname, '../../..');
/** The reader's own machine. */
export const OWN = '10.0.9.9';

export async function follow(
  page: string,
  machines: Machines,
  switchOff?: (address: string) => Promise<void>,
): Promise<void> {
  let exports = '';
  const commands: string[] = [];
  for (const [, introduction = '', language, text = ''] of page.matchAll(BLOCK)) {
    const [, off] = /^Switch off the machine ([\d.]+\d)/.exec(introduction) ?? [];
    if (off !== undefined) await switchOff?.(off);
    if (language === 'sh') {
      const starts: Promise<void>[] = [];
      for (const line of text.trim().split('\n')) {
        const [, command = '', address = ''] = /^(.*?) +# on (.*)$/.exec(line) ?? [];
        if (address === 'every machine') exports = `${command}; `;
        else
          starts.push(machines.start(address, `${command.includes('--join') ? '' : exports}exec ${command}`));
        commands.push(line);
        // The first compute node creates `main`, and becomes its primary.
        if (command.includes('compute-node')) await Promise.all(starts);
      }
      await Promise.all(starts);
    } else if (language === 'console')
      for (const step of text.split(/^\$ /m).slice(1)) {
        const [command = '', ...shown] = step.split('\n');
        const output = async (): Promise<string> => normalized(await machines.run(OWN, command));
        const pattern = patternOf(shown.join('\n'));
        if (/^tidemark (?:status|health)/.test(command))
          await expect.poll(output, { interval: 2_000 }).toMatch(pattern);
        else expect(await output(), command).toMatch(pattern);
        commands.push(`$ ${command}`);
      }
    else machines.save(/Save it as `(.+)`:$/.exec(introduction)![1]!, text);
  }
  expect(commands).toEqual(page.match(/^(?:\$|export|tidemark) .*/gm));
}

export class Machines {
  readonly #networks: Networks;
  readonly #folder = mkdtempSync(join(tmpdir(), 'tidemark-machines-'));
  readonly #running = new Map<string, ChildProcess>();

  /** Makes the machines on which the page starts something, and the reader's. They last until the end of the test. */
  static async open(page: string): Promise<Machines> {
    const addresses = [OWN, ...new Set(page.match(/(?<=# on )[\d.]+/g))];
    const machines = new Machines(await Networks.open(addresses));
    onTestFinished(() => machines.#close());
    for (const address of addresses) {
      for (const part of ['lib', 'tmp'])
        mkdirSync(join(machines.#folder, address, part), { recursive: true });
      await machines.run(address, `ip address add ${address}/16 dev eth0`);
    }
    return machines;
  }

  private constructor(networks: Networks) {
    this.#networks = networks;
    symlinkSync(join(ROOT, 'node_modules'), join(this.#folder, 'node_modules'));
    writeFileSync(join(this.#folder, 'tidemark'), `#!/bin/sh\nexec node "${MAIN}" "$@"\n`, { mode: 0o755 });
  }

  /** Returns the address at which the test's own process reaches a machine. */
  hostOf(address: string): string {
    return this.#networks.placeOf(address).host as string;
  }

  save(name: string, text: string): void {
    writeFileSync(join(this.#folder, OWN, name), text);
  }

  async run(address: string, command: string): Promise<string> {
    return (await promisify(execFile)(...this.#invocation(address, command))).stdout;
  }

  start(address: string, command: string): Promise<void> {
    const child = spawn(...this.#invocation(address, command));
    this.#running.set(address, child);
    return untilFirstLine(child);
  }

  /** Copies the disks of running machines to others, as they are at one moment. */
  copyDisks(pairs: readonly (readonly [from: string, to: string])[]): void {
    const signalAll = (signal: NodeJS.Signals): void => {
      for (const [from] of pairs) this.#running.get(from)!.kill(signal);
    };
    signalAll('SIGSTOP');
    for (const pair of pairs) {
      const [from, to] = pair.map((address) => join(this.#folder, address, 'lib')) as [string, string];
      cpSync(from, to, { recursive: true });
    }
    signalAll('SIGCONT');
  }

  async switchOff(address: string): Promise<void> {
    await this.#networks.unplug(address);
    await kill(this.#running.get(address)!);
  }

  /** Returns the id of the primary of `main`. */
  async primary(computeNode: string): Promise<string | undefined> {
    const response = await fetch(`http://${this.hostOf(computeNode)}:8080/-/topology`);
    const { nodes } = (await response.json()) as {
      nodes: { computeId: string; volumes?: { role: string }[] }[];
    };
    return nodes.find(({ volumes }) => volumes?.some(({ role }) => role === 'holder'))?.computeId;
  }

  #invocation(address: string, command: string) {
    const cwd = join(this.#folder, address);
    const [program = '', ...enter] = this.#networks.placeOf(address).command ?? [];
    const env = {
      PATH: `${this.#folder}:${dirname(process.execPath)}:${process.env.PATH}`,
      NODE_OPTIONS: process.env.NODE_OPTIONS,
      NODE_COMPILE_CACHE: process.env.NODE_COMPILE_CACHE,
      TMPDIR: join(cwd, 'tmp'),
      TIDEMARK_JOURNAL_BYTES: '8MiB',
      TIDEMARK_DEADLINE_FACTOR: String(MAX_DEADLINE_FACTOR),
    };
    const script = `set -e; mount --bind lib /var/lib; ${command}`;
    return [program, [...enter, 'unshare', '--mount', 'sh', '-c', script], { cwd, env }] as const;
  }

  async #close(): Promise<void> {
    await Promise.all([...this.#running.values()].map(kill));
    await this.#networks.close();
    rmSync(this.#folder, { recursive: true, force: true });
  }
}

async function kill(child: ChildProcess): Promise<void> {
  if (child.exitCode === null && child.signalCode === null && child.kill('SIGKILL'))
    await once(child, 'exit');
}
