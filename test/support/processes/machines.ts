/**
 * Follows a page of the manual as typed. Each address on the page is a machine with its own network namespace, `/var/lib` and
 * temporary folder. Only the deadlines and the journals' size differ. A line of a block of `sh` names its machine in a comment.
 */
import { cpSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { MAX_DEADLINE_FACTOR } from '../../../src/base/deadlines.ts';
import { Hosts } from '../features/machines/hosts.ts';
import { BLOCK, normalized, patternOf } from './guide.ts';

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

/** Returns hosts that have the addresses of a page. They last until the end of the test. */
export async function hostsAt(addresses: readonly string[]): Promise<Hosts> {
  const hosts = await Hosts.open(addresses, {
    NODE_OPTIONS: process.env.NODE_OPTIONS,
    NODE_COMPILE_CACHE: process.env.NODE_COMPILE_CACHE,
    TIDEMARK_JOURNAL_BYTES: '8MiB',
    TIDEMARK_DEADLINE_FACTOR: String(MAX_DEADLINE_FACTOR),
  });
  onTestFinished(() => hosts.close());
  for (const address of addresses) await hosts.run(address, `ip address add ${address}/16 dev eth0`);
  return hosts;
}

export class Machines {
  readonly #hosts: Hosts;

  /** Makes the machines on which the page starts something, and the reader's. */
  static async open(page: string): Promise<Machines> {
    return new Machines(await hostsAt([OWN, ...new Set(page.match(/(?<=# on )[\d.]+/g))]));
  }

  private constructor(hosts: Hosts) {
    this.#hosts = hosts;
  }

  /** Returns the address at which the test's own process reaches a machine. */
  hostOf(address: string): string {
    return this.#hosts.addressOf(address);
  }

  save(name: string, text: string): void {
    writeFileSync(join(this.#hosts.folder, OWN, name), text);
  }

  run(address: string, command: string): Promise<string> {
    return this.#hosts.run(address, command);
  }

  /** Waits for the line that a node prints when it is ready. */
  async start(address: string, command: string): Promise<void> {
    await this.#hosts.start(address, command).prints(/"ready":true/);
  }

  /** Copies the disks of running machines to others, as they are at one moment. */
  copyDisks(pairs: readonly (readonly [from: string, to: string])[]): void {
    for (const [from] of pairs) this.#hosts.signal(from, 'SIGSTOP');
    for (const pair of pairs) {
      const [from, to] = pair.map((address) => join(this.#hosts.folder, address, 'lib')) as [string, string];
      cpSync(from, to, { recursive: true });
    }
    for (const [from] of pairs) this.#hosts.signal(from, 'SIGCONT');
  }

  switchOff(address: string): Promise<void> {
    return this.#hosts.switchOff(address);
  }

  /** Returns the id of the primary of `main`. */
  async primary(computeNode: string): Promise<string | undefined> {
    const response = await fetch(`http://${this.hostOf(computeNode)}:8080/-/topology`);
    const { nodes } = (await response.json()) as {
      nodes: { computeId: string; volumes?: { role: string }[] }[];
    };
    return nodes.find(({ volumes }) => volumes?.some(({ role }) => role === 'holder'))?.computeId;
  }
}
