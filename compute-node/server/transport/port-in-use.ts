/** The error of a server that cannot listen. */
import { TidemarkError } from '../../../src/base/errors.ts';

export function portInUse(host: string, port: number, cause: Error): TidemarkError {
  return new TidemarkError('IN_USE', `port ${port} on ${host} is in use by another process`, {
    cause,
    nextStep: 'choose another with --port, or stop that process',
  });
}
