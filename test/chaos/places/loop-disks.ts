/** Small ext4 disks in image files. Unlike those of small-disks.ts, they do not count as a cgroup's memory. Needs root. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, rmSync, truncateSync, writeFileSync } from 'node:fs';

export class LoopDisks {
  readonly #sizeBytes: number;
  readonly #mounted = new Set<string>();

  constructor(sizeBytes: number) {
    this.#sizeBytes = sizeBytes;
  }

  /** Mounts an empty disk there, unless there is one. */
  provide(folder: string): void {
    if (this.#mounted.has(folder)) return;
    const image = `${folder}.img`;
    writeFileSync(image, '');
    truncateSync(image, this.#sizeBytes);
    mkdirSync(folder);
    execFileSync('mkfs.ext4', ['-q', '-F', '-m', '0', image]);
    execFileSync('mount', ['-o', 'loop', image, folder]);
    this.#mounted.add(folder);
  }

  remove(folder: string): void {
    this.#unmount(folder);
    rmSync(`${folder}.img`, { force: true });
  }

  /** Keeps the images. */
  close(): void {
    for (const folder of this.#mounted) this.#unmount(folder);
  }

  #unmount(folder: string): void {
    if (this.#mounted.delete(folder)) execFileSync('umount', ['--lazy', folder]);
  }
}
