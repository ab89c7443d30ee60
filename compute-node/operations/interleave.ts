/** Runs a generator for each of many items, a few at a time, and yields their values as they come. */
import { deferred } from '../../src/base/cleanup.ts';

/** The items start in order, and one always runs. The first failure is thrown once the other running generators have been ended at their next value. */
export async function* interleave<Item, Value>(
  items: readonly Item[],
  mayStart: (item: Item) => boolean,
  start: (item: Item) => AsyncGenerator<Value, void>,
): AsyncGenerator<Value> {
  type Source = AsyncGenerator<Value, void>;
  const running = new Set<Source>();
  const settled: { readonly source: Source; readonly step: Promise<IteratorResult<Value, void>> }[] = [];
  let onSettled = (): void => {};
  const pull = (source: Source): void => {
    const step = source.next();
    const settle = (): void => {
      settled.push({ source, step });
      onSettled();
    };
    running.add(source);
    step.then(settle, settle);
  };
  await using _ = deferred(() => Promise.allSettled([...running].map((source) => source.return())));
  for (let next = 0; next < items.length || running.size > 0;) {
    while (next < items.length && (running.size === 0 || mayStart(items[next] as Item)))
      pull(start(items[next++] as Item));
    if (settled.length === 0)
      await new Promise<void>((resolve) => {
        onSettled = resolve;
      });
    for (const { source, step } of settled.splice(0)) {
      const { done, value } = await step;
      if (done === true) running.delete(source);
      else {
        yield value;
        pull(source);
      }
    }
  }
}
