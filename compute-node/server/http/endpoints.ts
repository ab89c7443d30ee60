/** Dispatches the HTTP requests for a volume to their endpoints. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { roleForPath, type VolumePath } from '../../../src/access/needs.ts';
import { splitPointInTime } from '../../../src/timeline/point-in-time.ts';
import { SessionError } from '../../session/errors.ts';
import { mayRead, requireVolume } from '../access/require.ts';
import { passToLabel } from './at-label.ts';
import { JSON_ENCODING } from '../hrana/json-encoding.ts';
import { PROTOBUF_ENCODING } from '../hrana/protobuf/encoding.ts';
import { HttpError } from '../hrana/protocol-error.ts';
import { handleCursor } from './cursor.ts';
import { jsonEncodingFor } from './known-clients.ts';
import { handlePipeline } from './pipeline.ts';
import { replyText } from '../transport/http-reply.ts';
import { handleLegacy, handleV1 } from './stateless.ts';
import { DEFAULT_VOLUME, isReplicaPath, type ReplicaPath } from './routes.ts';
import type { ServerContext } from './server-context.ts';
import { handleTrace } from './trace.ts';
import type { VolumeCall } from './volume-call.ts';

export type VolumeEndpoint = (
  context: ServerContext,
  call: VolumeCall,
  request: IncomingMessage,
  response: ServerResponse,
) => Promise<void> | void;

const IN_JSON_3 = { version: 3, encoding: JSON_ENCODING } as const;
const IN_PROTOBUF = { version: 3, encoding: PROTOBUF_ENCODING } as const;

const POST: Readonly<Record<Exclude<VolumePath<'POST'>, ReplicaPath>, VolumeEndpoint>> = {
  '': handleLegacy,
  jdbc: (...call) => handleLegacy(...call, true),
  trace: handleTrace,
  'v1/execute': (context, ...rest) => handleV1(context, 'execute', ...rest),
  'v1/batch': (context, ...rest) => handleV1(context, 'batch', ...rest),
  'v2/pipeline': (context, call, request, response) =>
    handlePipeline(context, { version: 2, encoding: jsonEncodingFor(request) }, call, request, response),
  'v3/pipeline': (context, ...rest) => handlePipeline(context, IN_JSON_3, ...rest),
  'v3/cursor': (context, ...rest) => handleCursor(context, JSON_ENCODING, ...rest),
  'v3-protobuf/pipeline': (context, ...rest) => handlePipeline(context, IN_PROTOBUF, ...rest),
  'v3-protobuf/cursor': (context, ...rest) => handleCursor(context, PROTOBUF_ENCODING, ...rest),
};

const GET: Readonly<Partial<Record<VolumePath<'GET'>, VolumeEndpoint>>> = {
  '': greet,
  health: (_context, _call, _request, response) => replyText(response, 200, 'ok\n'),
  version: releasePage,
  'jdbc/version': releasePage,
  v1: versionPage,
  v2: versionPage,
  v3: versionPage,
  'v3-protobuf': versionPage,
};

/**
 * A mistyped address must not look like success. A client without a role on the name learns nothing about it.
 */
async function greet(
  { hasVolume }: ServerContext,
  { volume, caller }: VolumeCall,
  _request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const { name } = splitPointInTime(volume);
  if (name !== DEFAULT_VOLUME && mayRead(caller, name) && !(await hasVolume(name))) {
    throw new SessionError(
      'VOLUME_NOT_FOUND',
      `there is no volume '${name}'`,
      'list the volumes with `tidemark volumes`',
    );
  }
  replyText(response, 200, `This is the Tidemark volume ${volume}. Use a libSQL client with this address.\n`);
}

/** Clients take a volume's URL for a server's, and ask for the release there. */
function releasePage(
  { version }: ServerContext,
  _call: VolumeCall,
  _request: IncomingMessage,
  response: ServerResponse,
): void {
  replyText(response, 200, `${version}\n`);
}

/** Clients request this page to find out which protocol versions are supported. */
function versionPage(
  _context: ServerContext,
  _call: VolumeCall,
  _request: IncomingMessage,
  response: ServerResponse,
): void {
  replyText(response, 200, 'Hello, this is Hrana over HTTP\n');
}

/** Returns true if the request may continue a stream. Its baton must be read before it can be proxied. */
function mayGoOn(path: string): boolean {
  return path.endsWith('/pipeline') || path.endsWith('/cursor');
}

export function handleVolumeRequest(
  context: ServerContext,
  call: VolumeCall,
  path: string,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const method = request.method ?? 'GET';
  const table = method === 'POST' ? POST : method === 'GET' ? GET : null;
  if (table !== null && Object.hasOwn(table, path)) {
    const endpoint = (table as Readonly<Record<string, VolumeEndpoint>>)[path] as VolumeEndpoint;
    return runEndpoint(endpoint, context, call, path, request, response);
  }
  if (method === 'GET' && path === 'info') refuseWithoutRole(context, call);
  throw noSuchEndpoint(method, path);
}

/** Checks the client's role, and runs the endpoint here or on a compute node with the label that the URL names. */
export async function runEndpoint(
  endpoint: VolumeEndpoint,
  context: ServerContext,
  call: VolumeCall,
  path: string,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const role = roleForPath(request.method ?? 'GET', path);
  if (role !== null) requireVolume(call.caller, role, call.volume);
  const isWhole = role !== null && !mayGoOn(path);
  if (isWhole && (await passToLabel(context, call, null, request, response))) return;
  return endpoint(context, call, request, response);
}

/**
 * An embedded replica requests `info` when it is opened. A 404 selects the protocol that Tidemark serves. A
 * 401 is the only refusal that the client reports at once, instead of retrying for 100 seconds.
 */
function refuseWithoutRole({ auth }: ServerContext, { volume, caller }: VolumeCall): void {
  if (!auth.isRequired || mayRead(caller, splitPointInTime(volume).name)) return;
  throw new SessionError(
    'UNAUTHORIZED',
    'the token is missing or invalid, or has no role on this volume',
    'send a token that may read the volume (authToken in clients)',
  );
}

export function noSuchEndpoint(method: string, path: string): HttpError {
  const allowed = [
    Object.hasOwn(GET, path) || roleForPath('GET', path) !== null ? 'GET, HEAD' : '',
    Object.hasOwn(POST, path) || isReplicaPath(path) ? 'POST' : '',
  ];
  const allow = allowed.filter((methods) => methods !== '').join(', ');
  const nextStep =
    'send SQL to POST / or POST /v2/pipeline, or to /VOLUME/v2/pipeline for another volume; libSQL clients need only the address';
  if (allow === '') {
    return new HttpError('UNSUPPORTED', `there is no endpoint ${method} /${path.slice(0, 80)}`, nextStep, {
      status: 404,
    });
  }
  return new HttpError('BAD_REQUEST', `method ${method} is not allowed for /${path}`, nextStep, {
    status: 405,
    headers: { allow: `${allow}, OPTIONS` },
  });
}
