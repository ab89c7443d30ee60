/** Classifies the errors that clients see, and checks that each one is documented or explained by an outage. */
import { type Event, eventsOf, overlaps } from './history.ts';

/** The codes that `@libsql/client` and `open()` give to errors of their own. */
const CLIENT_CODE = /^(HRANA_\w+|SERVER_ERROR|UNKNOWN|CLIENT_CLOSED|UND_ERR_\w+|E[A-Z]+)$/;
/** A client library reports this when it knows that the transaction has ended. */
const TRANSACTION_CLOSED = 'TRANSACTION_CLOSED';
/** The native `libsql` package quotes the server's response in its message. */
const QUOTED_CODE = /code\\?"?: ?(?:Some\()?\\?"([A-Z_0-9]+)/;

/**
 * The native package loses the server's code in two cases: it keeps only the message of a failed script, and it
 * expects a string where the protocol's `error` entry of a cursor has an object.
 */
const CODE_LOST_BY_CLIENT = /^Hrana\((Api\("(?!status=)|Json\(Error\("invalid type: map, expected a string)/;

/** Returns the code that Tidemark sent, or null if the connection broke. */
export function codeOf(error: unknown): string | null {
  for (let cause = error; cause instanceof Error; cause = cause.cause) {
    const { code } = cause as { code?: unknown };
    if (typeof code === 'string' && code !== '' && !CLIENT_CODE.test(code)) return code;
    const quoted = QUOTED_CODE.exec(cause.message)?.[1];
    if (quoted !== undefined) return quoted;
  }
  return null;
}

export function messageOf(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  return (
    error.message.replace(/\s+/g, ' ').slice(0, 300) +
    (error.cause === undefined ? '' : ` < ${messageOf(error.cause)}`)
  );
}

/** Every error of a commit means that nothing was committed, except for these two. */
export function isOutcomeUnknown(error: unknown): boolean {
  const code = codeOf(error);
  return code === null || code === 'OUTCOME_UNKNOWN';
}

/** `errorsPage` is the text of docs/reference/errors.md. */
export function checkErrors(history: readonly Event[], errorsPage: string): string[] {
  const documented = new Set([...errorsPage.matchAll(/^\| `([A-Z_0-9]+)`/gm)].map(([, code]) => code));
  const outages = eventsOf(history, 'outage');
  return eventsOf(history, 'error').flatMap((error) => {
    const { client, code, message, fromMs } = error;
    const seen = `${client} at ${fromMs.toFixed()}: ${message}`;
    if (CODE_LOST_BY_CLIENT.test(message)) return [];
    if (code === null)
      return outages.some((outage) => overlaps(outage, error)) ? [] : [`an error without a code: ${seen}`];
    if (/^(INTERNAL|CORRUPT|DATA_AT_RISK|SQLITE_(CORRUPT|IOERR|MISUSE|NOTADB)\w*)$/.test(code))
      return [`${code}, which no fault of this test explains: ${seen}`];
    const isKnown = documented.has(code) || code.startsWith('SQLITE_') || code === TRANSACTION_CLOSED;
    return isKnown ? [] : [`the undocumented code ${code}: ${seen}`];
  });
}
