/** Records which sectors a scratch file has, and for each its position in the cipher's stream and its checksum. */

/** Entries are kept in groups of this many sectors, so a sparse file needs little memory. */
const GROUP_SECTORS = 512;

export const ABSENT = 0;
/** The position of a sector that waits in memory. All real positions are lower. */
export const UNWRITTEN = 0xffff_ffff;

export class SectorIndex {
  /** Each sector has two words: its position and its checksum. */
  readonly #groups = new Map<number, Uint32Array>();
  #count = 0;

  get count(): number {
    return this.#count;
  }

  positionOf(number: number): number {
    return this.#groups.get(groupOf(number))?.[wordOf(number)] ?? ABSENT;
  }

  checksumOf(number: number): number | undefined {
    return this.#groups.get(groupOf(number))?.[wordOf(number) + 1];
  }

  set(number: number, position: number, checksum: number): void {
    let words = this.#groups.get(groupOf(number));
    if (words === undefined) {
      words = new Uint32Array(2 * GROUP_SECTORS);
      this.#groups.set(groupOf(number), words);
    }
    const at = wordOf(number);
    if (words[at] === ABSENT) this.#count += 1;
    words[at] = position;
    words[at + 1] = checksum;
  }

  /** Yields the numbers of the sectors in ascending order. */
  *numbers(): Generator<number> {
    for (const [group, words] of [...this.#groups].sort(([a], [b]) => a - b)) {
      for (let i = 0; i < GROUP_SECTORS; i += 1) if (words[2 * i] !== ABSENT) yield group * GROUP_SECTORS + i;
    }
  }

  discardFrom(first: number): void {
    for (const [group, words] of this.#groups) {
      for (let i = Math.max(0, first - group * GROUP_SECTORS); i < GROUP_SECTORS; i += 1) {
        if (words[2 * i] !== ABSENT) this.#count -= 1;
        words[2 * i] = ABSENT;
      }
      if (group * GROUP_SECTORS >= first) this.#groups.delete(group);
    }
  }
}

function groupOf(number: number): number {
  return Math.floor(number / GROUP_SECTORS);
}

function wordOf(number: number): number {
  return 2 * (number % GROUP_SECTORS);
}
