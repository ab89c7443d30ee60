/**
 * Gives libSQL's native client the one connection that its program expects. The client closes its stream after every
 * write outside a transaction, and even inside one if the statement was prepared before it. Only the `base_url` of a
 * response outlasts that, so this URL holds the client's `PRAGMA foreign_keys` and the baton of its open transaction.
 * The client refuses other lasting settings itself. Go's client closes its stream between any two calls, and keeps all
 * its settings in the same way.
 *
 * Invariants
 * 1. The state travels with the client, so it reaches no other client, and outlives any compute node.
 * 2. A setting is left to `base_url` only for the packages for JavaScript and Python. They are built on Rust's client,
 *    whose own `transaction()` opens a stream at the original URL. A Rust program that looks like them is refused that
 *    call instead (rust-transactions.ts).
 * 3. A `base_url` is the address that the client already uses, or one that it or the operator has named. Behind a proxy,
 *    a guess could send the token elsewhere or unencrypted, so a request that would need one is refused.
 */
import type { IncomingMessage } from 'node:http';
import { TLSSocket } from 'node:tls';
import { ORIGIN_HEADER } from '../../../src/access/proxy-protocol.ts';
import { endsTransaction, isOpenAfter } from '../../engine/sql/transaction-statement.ts';
import { SessionError } from '../../session/errors.ts';
import { SETTINGS, type Setting, type Settings } from '../../session/pragma-settings.ts';
import { queryOf } from '../transport/request-target.ts';
import type { ServerContext } from './server-context.ts';

const VERSION_HEADER = 'x-libsql-client-version';
/** The client sends exactly these headers, in this order and case. A proxy adds to them or rewrites them. */
const OWN_HEADERS = /^authorization x-libsql-client-version (?:x-namespace )?host content-length$/;
const GO_HEADERS =
  /^Host User-Agent Content-Length (?:Authorization )?X-Libsql-Client-Version Accept-Encoding$/;
/** Not all versions before 0.9 accept a query in `base_url`. */
const OLD_VERSION = /^libsql-remote-0\.[0-8]\./;
/** Those packages send this version. A Rust program may too, whereas PHP's client sends its name. */
const PACKAGE_VERSION = /^libsql-remote-0\.9\./;
const ORIGIN = 'tidemark-origin';
const BATON = 'tidemark-baton';

/** The remedy for a client whose origin is unknown. */
export const ORIGIN_ADVICE = `behind a proxy, start the compute nodes with --public-url, or add ?${ORIGIN}=PROXY-URL to the client's URL`;

export interface NativeClient {
  readonly isGo: boolean;
  /** False if the client has calls that do not follow `base_url` (invariant 2). */
  readonly mayKeep: boolean;
  /** True if no proxy is in between, so that the client's other streams come to this node too. */
  readonly isDirect: boolean;
  /** The scheme, host and port that the client uses, or null if they are unknown (invariant 3). */
  readonly origin: string | null;
  readonly kept: Settings;
  /** The baton of the transaction that the client has closed by mistake. */
  readonly baton: string | null;
}

/** Returns null for any other client. */
export function nativeClientOf(context: ServerContext, request: IncomingMessage): NativeClient | null {
  const version = request.headers[VERSION_HEADER];
  if (typeof version !== 'string' || !version.startsWith('libsql-remote-')) return null;
  const query = queryOf(request.url ?? '');
  const isGo = version.startsWith('libsql-remote-go-');
  const kept = SETTINGS.filter((name) => query.has(parameterOf(name)));
  return {
    isGo,
    mayKeep: isGo || PACKAGE_VERSION.test(version),
    isDirect: directOriginOf(context, request) !== null,
    // The URL repeats its origin, for the compute nodes to which a request is proxied.
    origin: query.get(ORIGIN) ?? (OLD_VERSION.test(version) ? null : originOf(context, request, isGo)),
    kept: new Map(kept.map((name) => [name, query.get(parameterOf(name)) === 'on'])),
    baton: query.get(BATON),
  };
}

/** Returns the `base_url` that gives the client this state, or null if it has no state and had none. */
export function baseUrlOf(
  { url = '' }: IncomingMessage,
  { origin, kept, baton }: NativeClient,
): string | null {
  const query = queryOf(url);
  const hasState = kept.size > 0 || baton !== null;
  if (origin === null || !(hasState || query.has(ORIGIN))) return null;
  for (const name of [...SETTINGS.map(parameterOf), BATON]) query.delete(name);
  query.set(ORIGIN, origin);
  for (const [name, isOn] of kept) query.set(parameterOf(name), isOn ? 'on' : 'off');
  if (baton !== null) query.set(BATON, baton);
  return `${origin}${url.replace(/\/v\d\/pipeline(?:\?.*)?$/s, '')}?${query}`;
}

/** Returns true if the program expects an open transaction after the statements. */
export function staysInTransaction(statements: readonly string[], isAutocommit: boolean): boolean {
  return isAutocommit ? isOpenAfter(statements) : statements.length > 0 && !statements.some(endsTransaction);
}

export function closesTransaction(): SessionError {
  return new SessionError(
    'BAD_REQUEST',
    'the client would close its connection after this statement, which would roll back the open transaction',
    `start the transaction with BEGIN, and prepare its statements after that; ${ORIGIN_ADVICE}`,
  );
}

function parameterOf(name: Setting): string {
  return `tidemark-${name.replaceAll('_', '-')}`;
}

function originOf(context: ServerContext, request: IncomingMessage, isGo: boolean): string | null {
  const { publicUrl } = context;
  const ofProxy = request.headers[ORIGIN_HEADER];
  if (typeof ofProxy === 'string') return ofProxy;
  if (publicUrl !== null && request.headers.host === new URL(publicUrl).host) return publicUrl;
  // Go's client would send its own host name to any other address.
  return directOriginOf(context, request) ?? (isGo ? null : publicUrl) ?? forwardedOriginOf(context, request);
}

/** A proxy has passed on the client's host if that has a port other than ours. Its word is not enough for a token. */
function forwardedOriginOf({ auth }: ServerContext, { headers, socket }: IncomingMessage): string | null {
  const scheme = headers['x-forwarded-proto'];
  const port = /:(\d+)$/.exec(headers.host ?? '')?.[1];
  if (auth.isRequired || port === undefined || Number(port) === socket.localPort) return null;
  return scheme === 'http' || scheme === 'https' ? `${scheme}://${headers.host}` : null;
}

function directOriginOf(
  { auth, advertiseUrl }: ServerContext,
  { rawHeaders, headers, socket }: IncomingMessage,
): string | null {
  const names = rawHeaders.filter((_, i) => i % 2 === 0).join(' ');
  if (!OWN_HEADERS.test(names) && !GO_HEADERS.test(names)) return null;
  if (socket instanceof TLSSocket) return `https://${headers.host}`;
  const origin = `http://${headers.host}`;
  if (advertiseUrl !== null && origin === new URL(advertiseUrl).origin) return origin;
  // A TCP load balancer can end TLS unseen. It has another port, or at least another address.
  const [, name, port] = /^\[?(.*?)\]?:(\d+)$/.exec(headers.host ?? '') ?? [];
  const isOwnAddress = name === 'localhost' || name === socket.localAddress?.replace(/^::ffff:/, '');
  return Number(port) === socket.localPort && (isOwnAddress || !auth.isRequired) ? origin : null;
}
