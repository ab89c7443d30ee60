/**
 * Disks whose power can be cut. Each storage node has an ext4 image on a loop device, and ext4's shutdown
 * ioctl stops the file system immediately. Synced data is in the image; unsynced data and unsynced ext4
 * journal entries are lost. Needs root and a kernel that allows mounts; `PowerSupply.missing` reports what is
 * lacking.
 */
import { execFile } from 'node:child_process';
import { mkdir, mkdtemp, rm, statfs, truncate, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { STORAGE_NODES, type StorageNodeName } from '../../support/processes/real-cluster.ts';

const run = promisify(execFile);

/** Images are sparse. */
const IMAGE_BYTES = 384 * 1024 * 1024;
/** Images go on a RAM disk, where syncs are cheap, if it has space for all of them. */
const SHARED_MEMORY = '/dev/shm';

/**
 * Sends EXT4_IOC_SHUTDOWN (_IOR('X', 125, __u32)) to all given mount points in quick succession. Flag 2 also
 * skips flushing the file system's journal. Node has no ioctl, and every Debian system has perl.
 */
const CUT = `
  my @open = map { open(my $d, "<", $_) or die "$_: $!"; $d } @ARGV;
  for (@open) { my $flags = pack("L", 2); defined(ioctl($_, 0x8004587d, $flags)) or die "ioctl: $!"; }`;

export class PowerSupply {
  readonly #directory: string;
  readonly #images: string;
  readonly #off = new Set<StorageNodeName>();
  readonly #mounted = new Set<StorageNodeName>();

  /** Tries a power cut. Returns the reason why that fails, or null if it works. */
  static async missing(): Promise<string | null> {
    if (process.getuid?.() !== 0) return 'it takes root to mount file systems';
    let supply: PowerSupply | null = null;
    try {
      supply = await PowerSupply.open(['az1-a']);
      const probe = join(supply.directoryOf('az1-a'), 'probe');
      await writeFile(probe, 'unsynced');
      await supply.cut(['az1-a']);
      const written = await writeFile(probe, 'x').then(
        () => true,
        () => false,
      );
      if (written) return 'the shutdown ioctl did not stop the file system';
      await supply.restore('az1-a');
      return null;
    } catch (error) {
      return (error as Error).message.trim();
    } finally {
      await supply?.close();
    }
  }

  static async open(nodes: readonly StorageNodeName[] = STORAGE_NODES): Promise<PowerSupply> {
    const directory = await mkdtemp(join(tmpdir(), 'tidemark-power-'));
    const supply = new PowerSupply(directory, await mkdtemp(join(await imageHome(), 'tidemark-images-')));
    try {
      for (const node of nodes) {
        await mkdir(supply.directoryOf(node));
        await writeFile(supply.#image(node), '');
        await truncate(supply.#image(node), IMAGE_BYTES);
        await run('mkfs.ext4', ['-q', '-F', supply.#image(node)]);
        await supply.#mount(node);
      }
      return supply;
    } catch (error) {
      await supply.close();
      throw error;
    }
  }

  private constructor(directory: string, images: string) {
    this.#directory = directory;
    this.#images = images;
  }

  directoryOf(node: StorageNodeName): string {
    return join(this.#directory, node);
  }

  async cut(nodes: readonly StorageNodeName[]): Promise<void> {
    const on = nodes.filter((node) => !this.#off.has(node));
    for (const node of on) this.#off.add(node);
    if (on.length > 0) await run('perl', ['-e', CUT, ...on.map((node) => this.directoryOf(node))]);
  }

  /** Remounts the disk, which no process may still be using. Does nothing if the power is on. */
  async restore(node: StorageNodeName): Promise<void> {
    if (!this.#off.has(node)) return;
    await this.#unmount(node);
    await this.#mount(node);
    this.#off.delete(node);
  }

  async close(): Promise<void> {
    for (const node of [...this.#mounted]) await this.#unmount(node);
    await rm(this.#images, { recursive: true, force: true });
    await rm(this.#directory, { recursive: true, force: true });
  }

  #image(node: StorageNodeName): string {
    return join(this.#images, `${node}.ext4`);
  }

  async #mount(node: StorageNodeName): Promise<void> {
    await run('mount', ['-o', 'loop', this.#image(node), this.directoryOf(node)]);
    this.#mounted.add(node);
  }

  async #unmount(node: StorageNodeName): Promise<void> {
    await run('umount', [this.directoryOf(node)]);
    this.#mounted.delete(node);
  }
}

async function imageHome(): Promise<string> {
  const free = await statfs(SHARED_MEMORY).then(
    ({ bavail, bsize }) => bavail * bsize,
    () => 0,
  );
  return free > STORAGE_NODES.length * IMAGE_BYTES ? SHARED_MEMORY : tmpdir();
}
