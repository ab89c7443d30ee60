/** Commits the changes that wait for one register together, so that concurrent clones do not queue one by one. */

/** Returns the next value, or null to keep the current one. It may run several times. */
type Change<Value> = (current: Value) => Value | null;
/** Applies a change to the register once `after` has resolved, and returns the committed value. */
type Commit<Value> = (change: Change<Value>, after?: Promise<unknown>) => Promise<Value>;

interface Queued<Value> {
  readonly change: Change<Value>;
  readonly resolve: (committed: Value) => void;
  readonly reject: (error: unknown) => void;
}

export class BatchedChanges<Value> {
  /** The next batch of each register that is being changed. */
  readonly #queues = new Map<string, Queued<Value>[]>();

  /**
   * Works like `commit`, but the result may include later changes. A change that throws, or whose `after` rejects,
   * fails alone.
   */
  async apply(
    key: string,
    commit: Commit<Value>,
    change: Change<Value>,
    after?: Promise<unknown>,
  ): Promise<Value> {
    if (this.#queues.has(key)) await after;
    const queue = this.#queues.get(key);
    if (queue !== undefined) return new Promise((resolve, reject) => queue.push({ change, resolve, reject }));
    const next: Queued<Value>[] = [];
    this.#queues.set(key, next);
    try {
      return await commit(change, after);
    } finally {
      void this.#drain(key, commit, next);
    }
  }

  async #drain(key: string, commit: Commit<Value>, queue: Queued<Value>[]): Promise<void> {
    while (queue.length > 0) await commitBatch(commit, queue.splice(0));
    this.#queues.delete(key);
  }
}

async function commitBatch<Value>(commit: Commit<Value>, batch: readonly Queued<Value>[]): Promise<void> {
  const errors = new Map<Queued<Value>, unknown>();
  const changeAll = (current: Value): Value | null => {
    errors.clear();
    let next: Value | null = null;
    for (const queued of batch) {
      try {
        next = queued.change(next ?? current) ?? next;
      } catch (error) {
        errors.set(queued, error);
      }
    }
    return next;
  };
  try {
    const committed = await commit(changeAll);
    for (const queued of batch) {
      if (errors.has(queued)) queued.reject(errors.get(queued));
      else queued.resolve(committed);
    }
  } catch (error) {
    for (const { reject } of batch) reject(error);
  }
}
