/**
 * An in-memory journal disk for tests. `image` returns what is durable, and a power cut can tear any write at
 * any byte.
 */
import {
  HARD_STATE_COPIES,
  type HardStateFileName,
  type JournalDisk,
} from '../../../storage-node/adapters/journal-disk.ts';

export interface JournalImage {
  readonly ring: Uint8Array;
  readonly guards: ReadonlyMap<HardStateFileName, Uint8Array>;
}

export function emptyImage(ringBytes: number): JournalImage {
  return { ring: new Uint8Array(ringBytes), guards: new Map() };
}

export function copyImage(image: JournalImage): JournalImage {
  return { ring: image.ring.slice(), guards: new Map([...image.guards].map(([k, v]) => [k, v.slice()])) };
}

/**
 * Called before each write. Returns how many of its bytes reach the disk before the power is cut, or null to
 * let it succeed.
 */
export type PowerCut = (write: {
  readonly target: 'ring' | HardStateFileName;
  readonly sizeBytes: number;
}) => number | null;

export class MemoryJournalDisk implements JournalDisk {
  readonly isNew: boolean;
  readonly #ring: Uint8Array;
  readonly #guards: Map<HardStateFileName, Uint8Array>;
  #isDead = false;
  powerCut: PowerCut = () => null;
  unreadable: { readonly from: number; readonly to: number } | null = null;
  ringWrites = 0;
  /** Called with what was written to the ring, when it is on the disk. */
  onRingWritten: (offset: number, bytes: Uint8Array) => void = () => undefined;

  constructor(image: JournalImage, isNew = false) {
    this.#ring = image.ring.slice();
    this.#guards = new Map(image.guards);
    this.isNew = isNew;
  }

  get ringBytes(): number {
    return this.#ring.length;
  }

  image(): JournalImage {
    return copyImage({ ring: this.#ring, guards: this.#guards });
  }

  async readRing(offset: number, lengthBytes: number): Promise<Uint8Array> {
    const bad = this.unreadable;
    if (bad !== null && offset < bad.to && offset + lengthBytes > bad.from) throw new Error('EIO');
    return this.#ring.slice(offset, offset + lengthBytes);
  }

  async writeRing(offset: number, bytes: Uint8Array): Promise<void> {
    await this.#arrive('ring', bytes.length, (reached) => this.#ring.set(bytes.subarray(0, reached), offset));
    this.ringWrites += 1;
    this.onRingWritten(offset, bytes);
  }

  async readHardState(copy: HardStateFileName): Promise<Uint8Array | null> {
    return this.#guards.get(copy)?.slice() ?? null;
  }

  async replaceHardState(copy: HardStateFileName, bytes: Uint8Array): Promise<void> {
    await this.#arrive(copy, bytes.length, (reached) => {
      // A rename is atomic.
      if (reached === bytes.length) this.#guards.set(copy, bytes.slice());
    });
  }

  async removePartsExcept(kept: ReadonlySet<string>): Promise<void> {
    if (this.#isDead) await new Promise(() => {});
    for (const name of this.#guards.keys())
      if (name.includes('.') && !kept.has(name)) this.#guards.delete(name);
  }

  async close(): Promise<void> {}

  async #arrive(
    target: 'ring' | HardStateFileName,
    sizeBytes: number,
    apply: (reached: number) => void,
  ): Promise<void> {
    if (this.#isDead) await new Promise(() => {});
    const reached = this.powerCut({ target, sizeBytes });
    await Promise.resolve();
    apply(reached ?? sizeBytes);
    if (reached === null) return;
    // The power is off, so no later write happens.
    this.#isDead = true;
    await new Promise(() => {});
  }
}

export { HARD_STATE_COPIES };
