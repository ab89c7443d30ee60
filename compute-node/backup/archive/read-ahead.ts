/** A store is far away: a few requests are under way at once, and their results come in order. */

const UNDER_WAY = 4;

/** However it ends, nothing is under way any more by then. */
export async function* readAhead<T, Result>(
  items: Iterable<T>,
  act: (item: T, index: number) => Promise<Result>,
): AsyncGenerator<Result> {
  const underWay: Promise<Result>[] = [];
  let index = 0;
  try {
    for (const item of items) {
      const result = act(item, index++);
      // Its failure is told when its turn comes.
      result.catch(() => undefined);
      if (underWay.push(result) === UNDER_WAY) yield await (underWay.shift() as Promise<Result>);
    }
    while (underWay.length > 0) yield await (underWay.shift() as Promise<Result>);
  } finally {
    await Promise.allSettled(underWay);
  }
}
