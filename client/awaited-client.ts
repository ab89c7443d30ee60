/** Wraps a client so that it keeps the process alive only while a call is pending. */
import { awaited } from '../src/adapters/guest.ts';
import type { Client } from './types.ts';

type Method = (...args: unknown[]) => unknown;

export function awaitedClient(client: Client): Client {
  return wrapped(client);
}

/** Wraps the methods of `target`, and also the transactions and volume clients that they return. */
function wrapped<T extends object>(target: T): T {
  const methods = new Map<PropertyKey, Method>();
  return new Proxy(target, {
    get(_, name) {
      const value = Reflect.get(target, name, target) as unknown;
      if (typeof value !== 'function') return value;
      return methods.getOrInsertComputed(
        name,
        () =>
          (...args) =>
            answered((value as Method).apply(target, args)),
      );
    },
  });
}

function answered(result: unknown): unknown {
  if (result instanceof Promise) return awaited(result).then(respond);
  return respond(result);
}

function respond(result: unknown): unknown {
  const isOurs =
    typeof result === 'object' &&
    result !== null &&
    typeof (result as Partial<Client>).execute === 'function';
  return isOurs ? wrapped(result) : result;
}
