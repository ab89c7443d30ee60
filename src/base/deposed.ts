/**
 * DEPOSED tells a client to repeat its request by the volume's name, whatever has ended this node's service of
 * the volume. The cause stays inside the process, where it appears in the log.
 */
import { TidemarkError } from './errors.ts';

export type DeposedCause =
  | 'newer-epoch' // another takeover has fenced this node
  | 'failover' // a planned failover has moved the volume
  | 'idle' // the volume was closed because nothing used it
  | 'evicted' // the volume was closed to make room for another
  | 'mode' // the volume was reopened, or its mode has changed
  | 'renamed' // a deployment's switch or a reset has moved the name
  | 'region' // the volume follows another region, or may have to
  | 'large-commit' // a large commit was abandoned, which only a takeover can undo
  | 'stuck-statement' // a killed statement did not stop, so its thread was ended
  | 'feed-ended' // a read replica has lost its primary
  | 'closed'; // an operation found the volume closed, for one of the causes above

export class Deposed extends TidemarkError {
  readonly why: DeposedCause;

  constructor(why: DeposedCause, message: string, details?: ConstructorParameters<typeof TidemarkError>[2]) {
    super('DEPOSED', message, details);
    this.why = why;
  }
}

export function largeCommitAbandoned(cause?: unknown): TidemarkError {
  return new Deposed('large-commit', 'the volume is reopened, because a large commit was abandoned', {
    cause,
    nextStep: 'Retry the request; the volume reopens automatically.',
  });
}
