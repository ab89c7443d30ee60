/** Lets concurrent callers share the runs of costly work, such as a flush or a refresh. */

/** Returns a function that waits for a run of `work` that begins after the call. Callers share runs, which never overlap. */
export function coalesced(work: () => Promise<void>): () => Promise<void> {
  let last: Promise<void> = Promise.resolve();
  let next: Promise<void> | null = null;
  const begin = (): Promise<void> => {
    next = null;
    return work();
  };
  return () => {
    next ??= last.then(begin, begin);
    last = next;
    return next;
  };
}

/** Returns a function that starts `work`, unless its last run has not ended. It suits periodic work that may hang. */
export function unlessRunning(work: () => Promise<unknown>): () => void {
  let isRunning = false;
  return () => {
    if (isRunning) return;
    isRunning = true;
    void work().finally(() => {
      isRunning = false;
    });
  };
}
