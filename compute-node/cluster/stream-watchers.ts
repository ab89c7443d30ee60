/**
 * Reports the state of one kind of stream to the volumes that are using it. An idle volume leaves, so events do not
 * visit it. When it joins again, it gets the net effect of the events that it has missed.
 */
import type { NodeId } from '../../src/log/lsn.ts';

export type StreamEvent = 'up' | 'down' | 'full' | 'drained';

interface StreamState {
  readonly last: StreamEvent;
  /** The numbers of the last event, and of the last `up` or `down`. */
  readonly lastNumber: number;
  readonly connectionNumber: number;
}

export class StreamWatchers<Member extends object> {
  readonly #notify: (member: Member, node: NodeId, event: StreamEvent) => void;
  readonly #members = new Set<Member>();
  readonly #streams = new Map<NodeId, StreamState>();
  /** The number of the last event that each former member has got. */
  readonly #leftAt = new WeakMap<Member, number>();
  #number = 0;

  constructor(notify: (member: Member, node: NodeId, event: StreamEvent) => void) {
    this.#notify = notify;
  }

  join(member: Member): void {
    this.#members.add(member);
    const seen = this.#leftAt.get(member) ?? 0;
    if (seen === this.#number) return;
    for (const [node, { last, lastNumber, connectionNumber }] of this.#streams) {
      if (connectionNumber > seen) {
        this.#notify(member, node, 'down');
        if (last !== 'down') this.#notify(member, node, 'up');
      }
      if (lastNumber > Math.max(seen, connectionNumber)) this.#notify(member, node, last);
    }
  }

  leave(member: Member): void {
    if (this.#members.delete(member)) this.#leftAt.set(member, this.#number);
  }

  report(node: NodeId, event: StreamEvent): void {
    const lastNumber = ++this.#number;
    const known = this.#streams.get(node);
    if (event === 'up' || event === 'down')
      this.#streams.set(node, { last: event, lastNumber, connectionNumber: lastNumber });
    else if (known !== undefined && known.last !== 'down')
      this.#streams.set(node, { ...known, last: event, lastNumber });
    for (const member of [...this.#members]) this.#notify(member, node, event);
  }
}
