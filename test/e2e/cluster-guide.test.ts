/**
 * Follows docs/operation/cluster.md as typed. Each address on the page is a machine with its own network namespace, `/var/lib` and
 * temporary folder. Only the deadlines and the journals' size differ. A line of a block of `sh` names its machine in a comment.
 */
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { createClient } from '@libsql/client';
import { beforeEach, expect, it, onTestFinished } from 'vitest';
import { MAX_DEADLINE_FACTOR } from '../../src/base/deadlines.ts';
import { Networks } from '../chaos/places/networks.ts';
import { BLOCK, normalized, patternOf, untilFirstLine } from '../support/processes/guide.ts';
import { MAIN } from '../support/processes/real-cluster.ts';

const ROOT = join(import.meta.dirname, '../..');
const PAGE = readFileSync(join(ROOT, 'docs/operation/cluster.md'), 'utf8');
const SHARED_PROCESS = PAGE.indexOf('## Several storage nodes in one process');
/** The reader's own machine. */
const OWN = '10.0.9.9';
const SECOND_COMPUTE_NODE = '10.0.2.9';

const missing = await Networks.missing();
beforeEach(({ skip }) => {
  skip(missing !== null && !process.env.CI, `NO SEPARATE HOSTS ON THIS MACHINE: ${missing}`);
  expect(missing).toBeNull();
});

it('starts a cluster whose second compute node writes across a failover', { timeout: 600_000 }, async () => {
  const page = PAGE.slice(0, SHARED_PROCESS);
  const machines = await Machines.open(page);
  const db = createClient({ url: `http://${machines.hostOf(SECOND_COMPUTE_NODE)}:8080/main/` });
  onTestFinished(() => db.close());

  const acknowledged: number[] = [];
  const writeUntil = async (isDone: () => boolean): Promise<void> => {
    for (let id = acknowledged.length; !isDone(); id += 1) {
      await db.execute({ sql: 'INSERT INTO written VALUES (?)', args: [id] }).then(
        () => acknowledged.push(id),
        (error: { code: string }) => expect(error.code).toBe('OUTCOME_UNKNOWN'),
      );
      await sleep(50);
    }
  };
  await follow(page, machines, async (address) => {
    await db.execute('CREATE TABLE written(id INTEGER PRIMARY KEY)');
    await writeUntil(() => acknowledged.length === 5);
    expect(await machines.primary()).toBe('compute-1');
    let enough = Number.POSITIVE_INFINITY;
    const failure = machines.switchOff(address).then(() => {
      enough = acknowledged.length + 5;
    });
    await Promise.all([failure, writeUntil(() => acknowledged.length >= enough)]);
  });

  expect(await machines.primary()).toBe('compute-2');
  expect(acknowledged.length).toBeGreaterThanOrEqual(10);
  const { rows } = await db.execute('SELECT id FROM written');
  expect(rows.map(({ id }) => id)).toEqual(expect.arrayContaining(acknowledged));
});

it('runs two storage nodes in one process', { timeout: 600_000 }, async () => {
  const page = PAGE.slice(SHARED_PROCESS);
  await follow(page, await Machines.open(page));
});

async function follow(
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

class Machines {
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

  async switchOff(address: string): Promise<void> {
    await this.#networks.unplug(address);
    await kill(this.#running.get(address)!);
  }

  /** Returns the id of the primary of `main`. */
  async primary(): Promise<string | undefined> {
    const response = await fetch(`http://${this.hostOf(SECOND_COMPUTE_NODE)}:8080/-/topology`);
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
