/** An in-memory directory of extents, with the effects of a crash and of a faulty disk. */
import { assert } from '../../../src/base/assert.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import type { ExtentDisk } from '../../../storage-node/adapters/extents/extent-disk.ts';

const SECTOR_BYTES = 512;

interface Write {
  readonly name: string;
  readonly offset: number;
  readonly bytes: Uint8Array;
}

/** The contents of the directory, which outlive the process that has it open. A file's bytes never change in place. */
export class ExtentDirectory {
  files = new Map<string, Uint8Array>();
  /** The append that is not durable yet. */
  pending: Write | null = null;
  /** Deleted files, which a power cut may bring back. */
  deleted = new Map<string, Uint8Array>();
  /** The sectors whose reads fail, as `name/number`. */
  unreadable = new Set<string>();
  /** True once a fault has destroyed durable bytes. */
  isDamaged = false;

  copy(): ExtentDirectory {
    return Object.assign(new ExtentDirectory(), {
      files: new Map(this.files),
      pending: this.pending,
      isDamaged: this.isDamaged,
    });
  }

  get sizeBytes(): number {
    return [...this.files.values()].reduce((sum, { length }) => sum + length, 0);
  }

  /** Returns the durable bytes, and zeros for missing ones. */
  read(name: string, offset: number, lengthBytes: number): Uint8Array {
    const bytes = new Uint8Array(lengthBytes);
    bytes.set(this.files.get(name)?.subarray(offset, offset + lengthBytes) ?? []);
    return bytes;
  }

  /** Of the pending append, any length and any sectors survive. A new file may lose its name. */
  tear(next: () => number): void {
    const write = this.pending;
    this.pending = null;
    if (write === null || next() < 0.3) return;
    const bytes = write.bytes.slice(0, next() < 0.5 ? undefined : Math.floor(next() * write.bytes.length));
    for (let at = 0; at < bytes.length; at += SECTOR_BYTES)
      if (next() < 0.3) bytes.fill(0xa7, at, at + SECTOR_BYTES);
    this.apply({ ...write, bytes });
  }

  losePower(next: () => number): void {
    this.tear(next);
    for (const [name, bytes] of this.deleted) if (next() < 0.3) this.files.set(name, bytes);
    this.deleted.clear();
  }

  /** Damages one file. Returns false if there is none. */
  damage(how: 'lost' | 'cut' | 'bit' | 'unreadable', next: () => number): boolean {
    const [name, bytes] = [...this.files][Math.floor(next() * this.files.size)] ?? [];
    if (name === undefined || bytes === undefined || bytes.length === 0) return false;
    const at = Math.floor(next() * bytes.length);
    if (how === 'lost') this.files.delete(name);
    if (how === 'cut') this.files.set(name, bytes.slice(0, at));
    if (how === 'bit')
      this.files.set(name, bytes.with(at, (bytes[at] as number) ^ (1 << Math.floor(next() * 8))));
    if (how === 'unreadable') this.unreadable.add(`${name}/${Math.floor(at / SECTOR_BYTES)}`);
    this.isDamaged = true;
    return true;
  }

  apply({ name, offset, bytes }: Write): void {
    const before = this.files.get(name) ?? new Uint8Array(0);
    assert(offset >= before.length && offset % SECTOR_BYTES === 0, `a sector of ${name} is written twice`);
    const after = new Uint8Array(offset + bytes.length);
    after.set(before);
    after.set(bytes, offset);
    this.files.set(name, after);
  }
}

/** Runs an operation of the disk after its delay. */
export type Later = <Result>(what: 'read' | 'write', act: () => Result) => Promise<Result>;

export class MemoryExtentDisk implements ExtentDisk {
  readonly sectorBytes = SECTOR_BYTES;
  readonly directory: ExtentDirectory;
  readonly #later: Later;

  constructor(directory = new ExtentDirectory(), later: Later = async (_, act) => act()) {
    this.directory = directory;
    this.#later = later;
  }

  names(): Promise<readonly string[]> {
    return this.#later('read', () => [...this.directory.files.keys()]);
  }

  sizeOf(name: string): Promise<number> {
    return this.#later('read', () => this.directory.files.get(name)?.length ?? 0);
  }

  append(name: string, offset: number, parts: readonly Uint8Array[]): Promise<void> {
    const { directory } = this;
    const write = { name, offset, bytes: new Uint8Array(Buffer.concat(parts)) };
    assert(
      directory.pending === null && write.bytes.length % SECTOR_BYTES === 0,
      'appends are whole, and take turns',
    );
    directory.pending = write;
    return this.#later('write', () => {
      if (offset > 0 && !directory.files.has(name))
        throw new TidemarkError('IO_ERROR', `${name} has disappeared`);
      directory.pending = null;
      // The sync of a new file's name also settles the deletions before it.
      if (offset === 0) directory.deleted.clear();
      directory.apply(write);
    });
  }

  read(name: string, offset: number, lengthBytes: number): Promise<Uint8Array | null> {
    return this.#later('read', () => {
      for (let at = offset - (offset % SECTOR_BYTES); at < offset + lengthBytes; at += SECTOR_BYTES)
        if (this.directory.unreadable.has(`${name}/${at / SECTOR_BYTES}`)) return null;
      return this.directory.read(name, offset, lengthBytes);
    });
  }

  remove(name: string): Promise<void> {
    return this.#later('read', () => {
      const bytes = this.directory.files.get(name);
      if (bytes !== undefined) this.directory.deleted.set(name, bytes);
      this.directory.files.delete(name);
    });
  }
}
