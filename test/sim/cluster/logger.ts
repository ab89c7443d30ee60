/** Sends the log lines of the product's processes to the run's trace. */
import type { LogFields, Logger } from '../../../src/adapters/logger.ts';
import type { World } from '../world/world.ts';

export function simLogger(world: World, who: string, bound: LogFields = {}): Logger {
  return {
    log(level, message, fields = {}) {
      // A compute node survives a bug in a request (src/adapters/request-bugs.ts), but the run must not.
      if (message.endsWith('failed unexpectedly')) world.fail(message, fields.error);
      world.note(who, () => `${level}: ${message} ${describe({ ...bound, ...fields })}`);
    },
    with: (fields) => simLogger(world, who, { ...bound, ...fields }),
  };
}

function describe(fields: LogFields): string {
  return Object.entries(fields)
    .map(([name, value]) => `${name}=${value instanceof Error ? value.message : JSON.stringify(value)}`)
    .join(' ');
}
