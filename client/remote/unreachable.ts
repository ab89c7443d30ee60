/** Builds the error for a failed connection to a compute node, with a next step that fits the cause. */
import { isPlaintextResponse } from '../../src/adapters/tls/connect.ts';
import { TidemarkError } from '../../src/base/errors.ts';

/** A compute node's machine counts as unreachable if it accepts no connection for this long. */
export const CONNECT_TIMEOUT_MS = 10_000;

export function unreachable(origin: string, why: string, cause?: unknown): TidemarkError {
  const error = (message: string, nextStep: string): TidemarkError =>
    new TidemarkError('UNAVAILABLE', message, { cause, nextStep });
  if (cause instanceof Error && isPlaintextResponse(cause)) {
    return error(
      `${origin} does not use TLS`,
      'Connect with http://, or start the compute node with --tls-cert and --tls-key.',
    );
  }
  const advice = certificateAdvice((cause as NodeJS.ErrnoException | undefined)?.code ?? '');
  if (advice !== null) return error(`the certificate of ${origin} was rejected (${why})`, advice);
  return error(
    `cannot reach a compute node at ${origin} (${why})`,
    // A cluster with TLS is rarely one of `tidemark up`, which would start an empty one on a machine of production.
    origin.startsWith('https:')
      ? 'Check the URL, and that the node runs. On a machine, `systemctl start tidemark` or `tidemark serve` starts it.'
      : 'Start a cluster with `tidemark up`, or specify the URL of a running one.',
  );
}

/** A failure at every address of a host name has a code, but no message. */
export function whyFailed(cause: Error): string {
  return 'code' in cause && cause.message === '' ? String(cause.code) : cause.message;
}

/** Builds the error for a request that may have changed something, and got no response. */
export function unanswered(origin: string, cause: Error): TidemarkError {
  return new TidemarkError(
    'UNAVAILABLE',
    `${origin} did not respond (${cause.message}): the operation may or may not have been applied`,
    { cause, nextStep: 'Check the URL and `tidemark status`. Retry only if a repetition is harmless.' },
  );
}

function certificateAdvice(code: string): string | null {
  if (code === 'ERR_TLS_CERT_ALTNAME_INVALID') {
    return 'Connect with a host name that the certificate lists, or add this host to it: `tidemark certs create --host HOST`.';
  }
  if (/^CERT_(?:HAS_EXPIRED|NOT_YET_VALID)$/.test(code))
    return "Renew the certificate, or check this machine's clock.";
  return /CERT|UNABLE_TO_VERIFY/.test(code)
    ? 'Specify the CA that signed the certificate with --tls-ca FILE or TIDEMARK_TLS_CA.'
    : null;
}

/** Returns the error for a streamed response that has ended before `what`. */
export function endedBefore(
  what: string,
  code: 'UNAVAILABLE' | 'OUTCOME_UNKNOWN',
  nextStep?: string,
  cause?: unknown,
): TidemarkError {
  return new TidemarkError(code, `the response from the compute node ended before ${what}`, {
    nextStep,
    cause,
  });
}
