/** Lets concurrent callers share flushes of the store. Each flush writes a table, however little is new. */

/** Returns a function that resolves after a flush that began after the call. One flush runs at a time. */
export function sharedFlush(flush: () => Promise<void>): () => Promise<void> {
  let last: Promise<void> = Promise.resolve();
  let hasBegun = true;
  const begin = (): Promise<void> => {
    hasBegun = true;
    return flush();
  };
  return () => {
    if (hasBegun) last = last.then(begin, begin);
    hasBegun = false;
    return last;
  };
}
