/** A binary heap of pending events, ordered by time and then by the order in which they were scheduled. */

export interface PlannedEvent {
  atMs: number;
  order: number;
  /** The event's owner. Events of an ended incarnation are dropped, and those of a paused one wait. */
  readonly incarnation: Incarnation | null;
  readonly what: string;
  readonly run: () => void;
  isCancelled: boolean;
}

/** One lifetime of a simulated process. */
export interface Incarnation {
  readonly name: string;
  isOver: boolean;
  /** The events that arrived while the process was paused, in order. Null while it runs. */
  waiting: PlannedEvent[] | null;
}

export class EventQueue {
  readonly #heap: PlannedEvent[] = [];

  get size(): number {
    return this.#heap.length;
  }

  push(event: PlannedEvent): void {
    const heap = this.#heap;
    let at = heap.length;
    heap.push(event);
    while (at > 0) {
      const parent = (at - 1) >> 1;
      const above = heap[parent] as PlannedEvent;
      if (!isBefore(event, above)) break;
      heap[at] = above;
      at = parent;
    }
    heap[at] = event;
  }

  peek(): PlannedEvent | undefined {
    return this.#heap[0];
  }

  pop(): PlannedEvent | undefined {
    const heap = this.#heap;
    const first = heap[0];
    const last = heap.pop();
    if (last === undefined || last === first) return first;
    let at = 0;
    for (;;) {
      let child = 2 * at + 1;
      if (child >= heap.length) break;
      const right = child + 1;
      if (right < heap.length && isBefore(heap[right] as PlannedEvent, heap[child] as PlannedEvent))
        child = right;
      const least = heap[child] as PlannedEvent;
      if (!isBefore(least, last)) break;
      heap[at] = least;
      at = child;
    }
    heap[at] = last;
    return first;
  }
}

function isBefore(a: PlannedEvent, b: PlannedEvent): boolean {
  return a.atMs < b.atMs || (a.atMs === b.atMs && a.order < b.order);
}
