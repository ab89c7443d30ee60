/**
 * A network for a cluster. Each process has its own namespace, and all are connected to a bridge in another
 * namespace that this process can reach too. A process can be unplugged, and one direction between two
 * processes can be cut with a blackhole route at the sender. The sender then sees new connections fail
 * immediately, and the receiver gets nothing. Needs root and iproute2; `Networks.missing` reports what is
 * lacking.
 */
import { execFile, execFileSync } from 'node:child_process';
import { promisify } from 'node:util';
import type { Place } from '../../support/processes/real-cluster.ts';

const run = promisify(execFile);
const UNUSED_MAC = '02:00:00:00:00:00';

export class Networks {
  readonly #prefix: string;
  readonly #net: string;
  readonly #names: readonly string[];
  readonly #cuts = new Set<string>();
  readonly #losses = new Set<string>();
  readonly #unplugged = new Set<string>();

  /** Tries to create namespaces. Returns the reason why that fails, or null if it works. */
  static async missing(): Promise<string | null> {
    if (process.getuid?.() !== 0) return 'it takes root to make network namespaces';
    let networks: Networks | null = null;
    try {
      networks = await Networks.open(['a', 'b']);
      const hears = (from: string, to: string): Promise<boolean> =>
        (networks as Networks).#canReach(from, to);
      if (!(await hears('a', 'b'))) return 'two namespaces do not reach each other';
      await networks.cut('a', 'b');
      return (await hears('a', 'b')) ? 'a blackhole route has no effect' : null;
    } catch (error) {
      return (error as Error).message.trim();
    } finally {
      await networks?.close();
    }
  }

  static async open(names: readonly string[]): Promise<Networks> {
    const networks = new Networks(names);
    try {
      await networks.#build();
      return networks;
    } catch (error) {
      await networks.close();
      throw error;
    }
  }

  private constructor(names: readonly string[]) {
    this.#names = names;
    // Device names have at most 15 characters.
    this.#prefix = `tm${process.pid % 1_000_000}`;
    this.#net = `10.${200 + (process.pid % 50)}.${Math.floor(process.pid / 50) % 250}`;
  }

  placeOf(name: string): Place {
    return {
      host: this.#hostOf(name),
      command: ['nsenter', `--net=/run/netns/${this.#namespaceOf(name)}`, '--'],
    };
  }

  /** The address at which the namespaces reach this process. */
  get ownAddress(): string {
    return `${this.#net}.1`;
  }

  processesOf(name: string): readonly number[] {
    const listed = execFileSync('ip', ['netns', 'pids', this.#namespaceOf(name)], { encoding: 'utf8' });
    return (listed.match(/\d+/g) ?? []).map(Number);
  }

  /** Drops all packets from `from` to `to`. */
  async cut(from: string, to: string): Promise<void> {
    const key = `${from} ${to}`;
    if (this.#cuts.has(key)) return;
    this.#cuts.add(key);
    await run('ip', ['-n', this.#namespaceOf(from), 'route', 'add', 'blackhole', `${this.#hostOf(to)}/32`]);
  }

  /** Loses all packets from `from` to `to` on the wire, so that the sender notices nothing either. */
  async lose(from: string, to: string): Promise<void> {
    this.#losses.add(from);
    await ip(
      `-n ${this.#namespaceOf(from)} neighbour replace ${this.#hostOf(to)} lladdr ${UNUSED_MAC} dev eth0`,
    );
  }

  async unplug(name: string): Promise<void> {
    this.#unplugged.add(name);
    await run('ip', ['-n', this.#hub, 'link', 'set', this.#cableOf(name), 'down']);
  }

  /** Restores all routes and links. */
  async heal(): Promise<void> {
    for (const key of [...this.#cuts]) {
      const [from, to] = key.split(' ') as [string, string];
      await run('ip', ['-n', this.#namespaceOf(from), 'route', 'del', 'blackhole', `${this.#hostOf(to)}/32`]);
      this.#cuts.delete(key);
    }
    for (const name of this.#losses)
      await ip(`-n ${this.#namespaceOf(name)} neighbour flush dev eth0 nud permanent`);
    this.#losses.clear();
    for (const name of [...this.#unplugged]) {
      await run('ip', ['-n', this.#hub, 'link', 'set', this.#cableOf(name), 'up']);
      this.#unplugged.delete(name);
    }
  }

  async close(): Promise<void> {
    await run('ip', ['link', 'del', `${this.#prefix}r`]).catch(() => {});
    for (const name of this.#names)
      await run('ip', ['netns', 'del', this.#namespaceOf(name)]).catch(() => {});
    await run('ip', ['netns', 'del', this.#hub]).catch(() => {});
  }

  async #build(): Promise<void> {
    const root = `${this.#prefix}r`;
    const cable = `${this.#prefix}c`;
    await ip(`netns add ${this.#hub}`);
    await ip(`-n ${this.#hub} link add br0 type bridge`);
    await ip(`-n ${this.#hub} link set br0 up`);
    await ip(`link add ${root} type veth peer name ${cable} netns ${this.#hub}`);
    await ip(`addr add ${this.ownAddress}/24 dev ${root}`);
    await ip(`link set ${root} up`);
    await ip(`-n ${this.#hub} link set ${cable} master br0 up`);
    for (const name of this.#names) {
      const namespace = this.#namespaceOf(name);
      await ip(`netns add ${namespace}`);
      await ip(`-n ${namespace} link add eth0 type veth peer name ${this.#cableOf(name)} netns ${this.#hub}`);
      await ip(`-n ${namespace} addr add ${this.#hostOf(name)}/24 dev eth0`);
      await ip(`-n ${namespace} link set eth0 up`);
      await ip(`-n ${namespace} link set lo up`);
      await ip(`-n ${this.#hub} link set ${this.#cableOf(name)} master br0 up`);
    }
  }

  get #hub(): string {
    return `${this.#prefix}-hub`;
  }

  #namespaceOf(name: string): string {
    return `${this.#prefix}-${name}`;
  }

  #cableOf(name: string): string {
    return `${this.#prefix}c${this.#names.indexOf(name)}`;
  }

  #hostOf(name: string): string {
    return `${this.#net}.${10 + this.#names.indexOf(name)}`;
  }

  /** Connects to a closed port. A refusal means that the host was reached. */
  async #canReach(from: string, to: string): Promise<boolean> {
    const script =
      `require('net').connect({ host: '${this.#hostOf(to)}', port: 9 })` +
      ".on('error', (error) => process.exit(error.code === 'ECONNREFUSED' ? 0 : 1)); setTimeout(() => process.exit(1), 2000)";
    const [command, ...args] = [...(this.placeOf(from).command ?? []), process.execPath, '-e', script];
    return run(command as string, args).then(
      () => true,
      () => false,
    );
  }
}

async function ip(args: string): Promise<void> {
  await run('ip', args.split(' '));
}
