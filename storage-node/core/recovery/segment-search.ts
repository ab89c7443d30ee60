/** Says whether any segment still needs recovery, cheaply enough to be asked in every tick until none does. */
import type { Segment } from '../segment/segment.ts';
import type { SegmentTable } from '../segment/segment-table.ts';

export class SegmentSearch {
  readonly #matches: (segment: Segment) => boolean;
  /** The matches of the last pass over all segments. The next pass comes when none of them matches any more. */
  #found: Segment[] = [];

  constructor(matches: (segment: Segment) => boolean) {
    this.#matches = matches;
  }

  hasMatch(segments: SegmentTable): boolean {
    for (let last = this.#found.at(-1); last !== undefined; last = this.#found.at(-1)) {
      if (segments.has(last) && this.#matches(last)) return true;
      this.#found.pop();
    }
    this.#found = [...segments.all()].filter(this.#matches);
    return this.#found.length > 0;
  }
}
