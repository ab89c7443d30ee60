/**
 * The journal's ring and hard-state files on a simulated disk. A write takes time, and a crash during it
 * leaves nothing of it, all of it, a prefix, or any subset of its blocks. In each case the kernel may still
 * show the whole write until the power is cut. Faults can misdirect a write, or lose it although it was
 * acknowledged.
 */
import { Buffer } from 'node:buffer';
import { TidemarkError } from '../../../src/base/errors.ts';
import {
  type HardStateFileName,
  type JournalDisk,
  SECTOR_BYTES,
} from '../../../storage-node/adapters/journal-disk.ts';
import type { SimProcess } from '../world/process.ts';
import type { Chance } from '../world/random.ts';
import type { DiskState } from './disk-state.ts';

/** The unit that a disk writes atomically. */
const BLOCK_BYTES = 512;

interface Write {
  readonly offset: number;
  readonly bytes: Uint8Array;
}

export class JournalFiles {
  ring: Uint8Array;
  readonly guards: Map<HardStateFileName, Uint8Array>;
  isNew: boolean;
  /** The write in flight, which a crash tears. */
  inFlight: Write | null = null;
  /** A write that is in the page cache but not on the disk. Reads see it, but the kernel never retries it. */
  #cached: Write | null = null;
  /** Sectors that cannot be read. */
  readonly unreadable = new Set<number>();
  /** What happens to the next write of the ring. */
  nextWrite: 'lands' | 'is-lost' | 'is-misdirected' = 'lands';

  constructor(ringBytes: number) {
    this.ring = new Uint8Array(ringBytes);
    this.guards = new Map();
    this.isNew = true;
  }

  copy(): JournalFiles {
    const copy = new JournalFiles(0);
    copy.ring = this.ring.slice();
    for (const [name, bytes] of this.guards) copy.guards.set(name, bytes);
    copy.isNew = this.isNew;
    return copy;
  }

  read(offset: number, lengthBytes: number): Uint8Array {
    const shown = this.ring.slice(offset, offset + lengthBytes);
    if (this.#cached === null) return shown;
    const { offset: start, bytes } = this.#cached;
    const from = Math.max(offset, start);
    const to = Math.min(offset + lengthBytes, start + bytes.length);
    if (from < to) shown.set(bytes.subarray(from - start, to - start), from - offset);
    return shown;
  }

  write(offset: number, bytes: Uint8Array): void {
    this.ring.set(bytes, offset);
    const old = this.#cached;
    const isOver =
      old !== null && offset < old.offset + old.bytes.length && old.offset < offset + bytes.length;
    if (isOver) this.#cached = null;
  }

  losePower(): void {
    this.#cached = null;
  }

  /** Tears the write in flight, after a crash or a disk error. Returns it if all of it reached the disk. */
  tear(chance: Chance): Uint8Array | null {
    if (this.inFlight === null) return null;
    const { offset, bytes } = this.inFlight;
    this.inFlight = null;
    if (chance.chance(0.5)) this.#cached = { offset, bytes: bytes.slice() };
    switch (chance.below(4)) {
      case 0:
        break;
      case 1:
        this.ring.set(bytes, offset);
        break;
      case 2:
        this.ring.set(bytes.subarray(0, chance.below(bytes.length + 1)), offset);
        break;
      default:
        for (let at = 0; at < bytes.length; at += BLOCK_BYTES)
          if (chance.chance(0.5)) this.ring.set(bytes.subarray(at, at + BLOCK_BYTES), offset + at);
    }
    const there = this.ring.subarray(offset, offset + bytes.length);
    return Buffer.compare(there, bytes) === 0 ? bytes : null;
  }

  flipBit(where: 'ring' | HardStateFileName, chance: Chance): void {
    if (where === 'ring') flip(this.ring, chance);
    else {
      // The damage hits the hard-state file or one of its parts.
      const parts = [...this.guards.keys()].filter((name) => name.startsWith(`${where}.`));
      const name = parts.length === 0 ? where : chance.pick([where, ...parts]);
      const bytes = this.guards.get(name)?.slice();
      if (bytes === undefined || bytes.length === 0) return;
      flip(bytes, chance);
      this.guards.set(name, bytes);
    }
  }
}

function flip(bytes: Uint8Array, chance: Chance): void {
  const at = chance.below(bytes.length);
  bytes[at] = (bytes[at] as number) ^ (1 << chance.below(8));
}

export class SimJournalDisk implements JournalDisk {
  readonly #files: JournalFiles;
  readonly #process: SimProcess;
  readonly #chance: Chance;
  readonly #state: DiskState;
  readonly #onDurable: (entry: Uint8Array) => void;

  constructor(options: {
    readonly files: JournalFiles;
    readonly process: SimProcess;
    readonly chance: Chance;
    readonly state: DiskState;
    /** Called when an entry of the ring is on the disk. */
    readonly onDurable: (entry: Uint8Array) => void;
  }) {
    this.#files = options.files;
    this.#process = options.process;
    this.#chance = options.chance;
    this.#state = options.state;
    this.#onDurable = options.onDurable;
  }

  get ringBytes(): number {
    return this.#files.ring.length;
  }

  get isNew(): boolean {
    return this.#files.isNew;
  }

  readRing(offset: number, lengthBytes: number): Promise<Uint8Array> {
    return this.#later('ring-read', 0.2, () => {
      const first = Math.floor(offset / SECTOR_BYTES);
      const last = Math.floor((offset + lengthBytes - 1) / SECTOR_BYTES);
      for (let sector = first; sector <= last; sector += 1)
        if (this.#files.unreadable.has(sector)) throw ioError('reading the journal failed');
      return this.#files.read(offset, lengthBytes);
    });
  }

  writeRing(offset: number, bytes: Uint8Array): Promise<void> {
    this.#files.inFlight = { offset, bytes };
    return this.#later('ring-write', 0.3, () => {
      if (this.#state.failsWrites) {
        const whole = this.#files.tear(this.#chance);
        if (whole !== null) this.#onDurable(whole);
        throw ioError('writing the journal failed');
      }
      this.#files.inFlight = null;
      this.#files.isNew = false;
      this.#land(offset, bytes);
      this.#onDurable(bytes);
    });
  }

  readHardState(copy: HardStateFileName): Promise<Uint8Array | null> {
    return this.#later('guard-read', 0.1, () => this.#files.guards.get(copy) ?? null);
  }

  /** Replaces the file atomically, like a rename. */
  replaceHardState(copy: HardStateFileName, bytes: Uint8Array): Promise<void> {
    return this.#later('guard-write', 1, () => {
      if (this.#state.failsWrites) throw ioError(`writing ${copy} failed`);
      this.#files.isNew = false;
      this.#files.guards.set(copy, bytes.slice());
    });
  }

  removePartsExcept(kept: ReadonlySet<string>): Promise<void> {
    const { guards } = this.#files;
    return this.#later('guard-remove', 0.1, () => {
      for (const name of guards.keys()) if (name.includes('.') && !kept.has(name)) guards.delete(name);
    });
  }

  async close(): Promise<void> {}

  #land(offset: number, bytes: Uint8Array): void {
    const { nextWrite, ring } = this.#files;
    this.#files.nextWrite = 'lands';
    if (nextWrite === 'is-lost') return;
    const sectors = (ring.length - bytes.length) / SECTOR_BYTES;
    const at = nextWrite === 'lands' ? offset : this.#chance.below(sectors + 1) * SECTOR_BYTES;
    this.#files.write(at, bytes);
    for (let sector = at / SECTOR_BYTES; sector < (at + bytes.length) / SECTOR_BYTES; sector += 1)
      this.#files.unreadable.delete(sector);
  }

  #later<Result>(what: string, typicalMs: number, act: () => Result): Promise<Result> {
    return new Promise((resolve, reject) => {
      this.#process.later(this.#state.delayMs(this.#chance, typicalMs), what, () => {
        try {
          resolve(act());
        } catch (error) {
          reject(error as Error);
        }
      });
    });
  }
}

function ioError(message: string): TidemarkError {
  return new TidemarkError('IO_ERROR', `${message}: EIO`);
}
