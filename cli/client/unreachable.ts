/** Builds the error for a failed connection to a compute node, with a next step that fits the cause. */
import { isAnsweredInPlain } from '../../src/adapters/tls/connect.ts';
import { TidemarkError } from '../../src/base/errors.ts';

export function unreachable(origin: string, why: string, cause?: unknown): TidemarkError {
  const error = (message: string, nextStep: string): TidemarkError =>
    new TidemarkError('UNAVAILABLE', message, { cause, nextStep });
  if (cause instanceof Error && isAnsweredInPlain(cause)) {
    return error(
      `${origin} speaks no TLS`,
      'Connect with http://, or start it with --tls-cert and --tls-key.',
    );
  }
  const advice = certificateAdvice((cause as NodeJS.ErrnoException | undefined)?.code ?? '');
  if (advice !== null) return error(`the certificate of ${origin} is not accepted (${why})`, advice);
  return error(
    `no compute node answers at ${origin} (${why})`,
    'Start a cluster with `tidemark up`, or name the URL of a running one.',
  );
}

function certificateAdvice(code: string): string | null {
  if (code === 'ERR_TLS_CERT_ALTNAME_INVALID') {
    return 'Connect by a name that it has, or renew it with this one: `tidemark certs create --host HOST`.';
  }
  if (/^CERT_(?:HAS_EXPIRED|NOT_YET_VALID)$/.test(code)) return "Renew it, or check this machine's clock.";
  return /CERT|UNABLE_TO_VERIFY/.test(code)
    ? 'Name the CA that signed it with --tls-ca FILE, or in TIDEMARK_TLS_CA.'
    : null;
}
