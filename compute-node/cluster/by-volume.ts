/** Indexes open logs by volume. A volume has two while one of its epochs ends in this process and the next begins. */
import type { VolumeId } from '../../src/log/lsn.ts';

export class ByVolume<Member extends { readonly volume: VolumeId }> {
  readonly #members = new Map<VolumeId, readonly Member[]>();

  /** Later changes do not affect the returned list. */
  of(volume: VolumeId): readonly Member[] {
    return this.#members.get(volume) ?? [];
  }

  all(): readonly Member[] {
    return [...this.#members.values()].flat();
  }

  add(member: Member): void {
    this.#members.set(member.volume, [...this.of(member.volume), member]);
  }

  delete(member: Member): void {
    const others = this.of(member.volume).filter((other) => other !== member);
    if (others.length === 0) this.#members.delete(member.volume);
    else this.#members.set(member.volume, others);
  }
}
