/**
 * Gives each process a machine: a network namespace without a route out, a disk that can hang, a clock, and its own view
 * of the storage nodes' host names. A storage node can move to a spare machine.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { issueCa } from '../../../src/adapters/tls/issue.ts';
import { signedBy, writeTlsFiles } from '../../support/network/certificates.ts';
import { canHang, hangingWrites } from '../../support/processes/hanging-writes.ts';
import type { Place, StorageNodeName } from '../../support/processes/real-cluster.ts';
import { ALL, isCompute, type ProcessName } from '../stage.ts';
import type { LoopDisks } from './loop-disks.ts';
import { Networks } from './networks.ts';

const SPARES = ['spare-1', 'spare-2'];
const CLOCK =
  'const { now } = Date; const offsetMs = Number(process.env.CLOCK_OFFSET_MS); Date.now = () => now() + offsetMs;';
/** The certificates must be valid by every wrong clock. */
const VALID_MS = 3_000 * 86_400_000;

export class Hosts {
  readonly networks: Networks;
  /** The processes that have a machine. */
  readonly names: readonly ProcessName[];
  readonly environment: Readonly<Record<string, string>>;
  /** A process reads its offset at its start. */
  readonly clockOffsetsMs = new Map<ProcessName, number>();
  /** Set it before the first start, to give each storage node a small disk of its own. */
  loopDisks: LoopDisks | null = null;
  readonly folder = mkdtempSync(join(tmpdir(), 'tidemark-hosts-'));
  readonly #machines = new Map<string, string>();
  readonly #spares = [...SPARES];
  readonly #disks = new Map<string, number>();
  readonly #hung: string[] = [];
  readonly #oldDisks: string[] = [];

  static async missing(): Promise<string | null> {
    return canHang ? Networks.missing() : 'it takes Linux and a C compiler to make disks hang';
  }

  static async open(hasTls: boolean, names: readonly ProcessName[] = ALL): Promise<Hosts> {
    return new Hosts(await Networks.open([...names, ...SPARES]), hasTls, names);
  }

  private constructor(networks: Networks, hasTls: boolean, names: readonly ProcessName[]) {
    this.networks = networks;
    this.names = names;
    writeFileSync(join(this.folder, 'clock.cjs'), CLOCK);
    this.environment = {
      ...hangingWrites(this.folder),
      ...(hasTls && this.#tls()),
      NODE_OPTIONS: `--require "${join(this.folder, 'clock.cjs')}"`,
    };
    this.publishNames([...names, ...SPARES]);
  }

  machineOf(name: string): string {
    return this.#machines.get(name) ?? name;
  }

  placeOf(name: ProcessName): Place {
    const machine = this.machineOf(name);
    const { host, command = [] } = this.networks.placeOf(machine);
    const names = [
      'unshare',
      '--mount',
      'sh',
      '-c',
      'mount --bind "$0" /etc/hosts && exec "$@"',
      this.#namesOf(machine),
    ];
    return {
      host: isCompute(name) ? host : `${name}.test`,
      dataDirectory: this.#dataOf(name),
      command: [...command, ...names, 'env', `CLOCK_OFFSET_MS=${this.clockOffsetsMs.get(name) ?? 0}`],
    };
  }

  /** Gives the node's next start a spare machine. Returns the old machine, which is a spare after the next move. */
  move(node: StorageNodeName, disk: 'kept' | 'empty'): string {
    const old = this.machineOf(node);
    this.#spares.push(old);
    this.#machines.set(node, this.#spares.shift() as string);
    if (disk === 'kept') return old;
    this.#oldDisks.push(this.#diskOf(node));
    this.#disks.set(node, (this.#disks.get(node) ?? 0) + 1);
    return old;
  }

  /** Deletes the disks that moves have left behind. Their processes must have ended. */
  removeOldDisks(): void {
    for (const disk of this.#oldDisks.splice(0)) {
      this.loopDisks?.remove(disk);
      rmSync(disk, { recursive: true, force: true });
    }
  }

  /** Tells the machines of these processes where the storage nodes are now. */
  publishNames(names: readonly string[]): void {
    const lines = this.names
      .filter((name) => !isCompute(name))
      .map((node) => `${this.networks.placeOf(this.machineOf(node)).host} ${node}.test\n`);
    for (const name of names)
      writeFileSync(this.#namesOf(this.machineOf(name)), `127.0.0.1 localhost\n${lines.join('')}`);
  }

  hangDisk(node: StorageNodeName): void {
    const marker = join(this.#dataOf(node), 'journal/ring.hung');
    writeFileSync(marker, '');
    this.#hung.push(marker);
  }

  async heal(): Promise<void> {
    for (const marker of this.#hung.splice(0)) rmSync(marker, { force: true });
    this.clockOffsetsMs.clear();
    this.publishNames(this.names);
    await this.networks.heal();
  }

  async close({ keepsDisks }: { readonly keepsDisks: boolean }): Promise<void> {
    await this.networks.close();
    this.loopDisks?.close();
    if (!keepsDisks) rmSync(this.folder, { recursive: true, force: true });
  }

  #diskOf(name: string): string {
    return join(this.folder, `${name}.${this.#disks.get(name) ?? 0}`);
  }

  #dataOf(name: ProcessName): string {
    const disk = this.#diskOf(name);
    if (this.loopDisks === null || isCompute(name)) return disk;
    this.loopDisks.provide(disk);
    return join(disk, 'data');
  }

  #namesOf(machine: string): string {
    return join(this.folder, `${machine}.hosts`);
  }

  #tls(): Record<string, string> {
    const expiryMs = Date.now() + VALID_MS;
    const ca = issueCa(expiryMs);
    writeTlsFiles(this.folder, signedBy(ca, 'node', expiryMs), [ca]);
    return {
      TIDEMARK_TLS_CERT: join(this.folder, 'node.crt'),
      TIDEMARK_TLS_KEY: join(this.folder, 'node.key'),
      TIDEMARK_CLUSTER_CA: join(this.folder, 'ca.crt'),
      TIDEMARK_ALLOW_PLAIN: 'clients',
    };
  }
}
