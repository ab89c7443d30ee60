/**
 * Ends this worker thread with an `error` event at its parent. A rejected promise would do that only under the
 * default `--unhandled-rejections` mode, which an application that embeds Tidemark may have changed.
 */
export function failThread(error: unknown): void {
  setImmediate(() => {
    throw error;
  });
}
