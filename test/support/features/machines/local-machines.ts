/** Machines on loopback, each with its own ports and directory. */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, realpathSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PORTS } from '../../../../cli/features/machines/roster.ts';
import { MAX_DEADLINE_FACTOR } from '../../../../src/base/deadlines.ts';
import { freePortRange } from '../../network/free-port.ts';
import { MAIN } from '../../processes/real-cluster.ts';
import { Command, INVITATION } from './command.ts';

type Variables = Readonly<Record<string, string>>;

export class LocalMachines {
  readonly folder = realpathSync(mkdtempSync(join(tmpdir(), 'tidemark-machines-')));
  readonly #commands: Command[] = [];
  readonly #main: string;

  /** `main` is the path of the command. */
  constructor(main = MAIN) {
    this.#main = main;
  }

  async add(name: string): Promise<LocalMachine> {
    return new LocalMachine(this, join(this.folder, name), await freePortRange(PORTS));
  }

  start(args: readonly string[], variables: Variables = {}, input = ''): Command {
    const inherited = Object.entries(process.env).filter(([name]) => !/^(?:TIDEMARK|AWS)_/.test(name));
    const env = {
      ...Object.fromEntries(inherited),
      NO_COLOR: '1',
      TIDEMARK_DATA: join(this.folder, 'none'),
      TIDEMARK_DEADLINE_FACTOR: String(MAX_DEADLINE_FACTOR),
      TIDEMARK_JOURNAL_BYTES: '8MiB',
      ...variables,
    };
    const command = new Command(process.execPath, [this.#main, ...args], { cwd: this.folder, env }, input);
    this.#commands.push(command);
    return command;
  }

  async close(): Promise<void> {
    await Promise.all(this.#commands.map(crash));
    rmSync(this.folder, { recursive: true, force: true, maxRetries: 5 });
  }
}

export class LocalMachine {
  readonly directory: string;
  readonly port: number;
  readonly #all: LocalMachines;
  /** The latest `init`, `join` or `serve`. */
  server: Command | null = null;

  constructor(all: LocalMachines, directory: string, port: number) {
    this.#all = all;
    this.directory = directory;
    this.port = port;
  }

  get url(): string {
    return `https://127.0.0.1:${this.port}`;
  }

  get exists(): boolean {
    return existsSync(this.directory);
  }

  read(name: string): string {
    return readFileSync(join(this.directory, name), 'utf8');
  }

  /** Runs a command on this machine. */
  start(args: readonly string[], variables: Variables = {}, input = ''): Command {
    return this.#all.start(args, { TIDEMARK_DATA: this.directory, ...variables }, input);
  }

  run(...args: readonly string[]): Promise<string> {
    return this.start(args).result();
  }

  /** Starts `init` or `join` with this machine's address. */
  setUp(args: readonly string[], variables: Variables = {}, input = ''): Command {
    const [name = '', ...rest] = args;
    const place = ['--address', '127.0.0.1', '--port', String(this.port)];
    this.server = this.start([name, ...place, ...rest], variables, input);
    return this.server;
  }

  serve(): Command {
    this.server = this.start(['serve']);
    return this.server;
  }

  async invite(...flags: readonly string[]): Promise<string> {
    return INVITATION.exec(await this.run('invite', ...flags))?.[0] as string;
  }

  crash(): Promise<void> {
    return crash(this.server as Command);
  }
}

/** Kills a command together with its nodes, which would otherwise stop in order. */
async function crash(command: Command): Promise<void> {
  if (command.hasEnded) return;
  command.process.kill('SIGSTOP');
  const table = execFileSync('ps', ['-A', '-o', 'pid=,ppid='], { encoding: 'utf8' });
  for (const [, pid, parent] of table.matchAll(/(\d+) +(\d+)/g))
    if (Number(parent) === command.process.pid) process.kill(Number(pid), 'SIGKILL');
  await command.stop('SIGKILL');
}
