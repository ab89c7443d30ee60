/** Tracks the position in a storage node's paged list of segments. The caller sends the requests. */
import { SEGMENTS_PER_STATUS, type StatusReply, type StatusRequest } from './status.ts';

export class StatusPages {
  #last: StatusReply | null = null;

  get isComplete(): boolean {
    return this.#last !== null && (this.#last.nextSegment ?? 0) === 0;
  }

  /** The fields that request the next page. */
  get next(): Pick<StatusRequest, 'fromSegment' | 'maxSegments'> {
    return { fromSegment: this.#last?.nextSegment ?? 0, maxSegments: SEGMENTS_PER_STATUS };
  }

  /** Returns false if the node has refused or restarted. Positions are valid only within one incarnation. */
  accept(page: StatusReply): boolean {
    if (page.refusal !== null || page.incarnation !== (this.#last ?? page).incarnation) return false;
    this.#last = page;
    return true;
  }
}
