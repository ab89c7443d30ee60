/**
 * Lets a `using` declaration release what has no `Symbol.dispose` of its own. If both the block and its cleanup throw,
 * the caller gets a `SuppressedError`, which has no code. So a cleanup that is expected to fail belongs in `finally`.
 */

/** Closes `resource` at the end of the block. */
export function closing<T extends { close(): Promise<unknown> }>(resource: T): T & AsyncDisposable;
export function closing<T extends { close(): void }>(resource: T): T & Disposable;
export function closing(resource: { close(): unknown }): object {
  const close = (): unknown => resource.close();
  return Object.assign(resource, { [Symbol.dispose]: close, [Symbol.asyncDispose]: close });
}

/** Runs `cleanUp` at the end of the block. */
export function deferred(cleanUp: () => Promise<unknown>): AsyncDisposable;
export function deferred(cleanUp: () => unknown): Disposable;
export function deferred(cleanUp: () => unknown): object {
  return { [Symbol.dispose]: cleanUp, [Symbol.asyncDispose]: cleanUp };
}

/** Returns a handler for `catch` that undoes what the failed work leaves behind, and rethrows its error. */
export function undoing(undo: () => unknown): (error: unknown) => Promise<never> {
  return (error) => Promise.try(undo).then(() => Promise.reject(error));
}
