/** Defines what an admin route declares. The routes themselves are listed in routes.ts. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { GenericSchema, InferOutput } from 'valibot';
import type { Need } from '../../../src/access/needs.ts';
import type { Tenant } from '../../../src/register/tenant.ts';
import type { ComputeNode } from '../../node.ts';
import type { DataAccess } from '../../session/block-checks.ts';
import type { AccessClient } from '../access/caller.ts';
import type { TokenIssuer } from '../access/token-issuer.ts';
import { sendLines } from './http.ts';

/** Identifies the responding node at the top of every status. */
export interface Identity {
  readonly computeId: string;
  readonly version: string;
  readonly url: string;
  readonly uptimeMs: number;
  /** Warnings about this compute node's token settings. */
  readonly authWarnings?: readonly string[];
  /** Present if this compute node has a signing key. */
  readonly tokenIssuer?: TokenIssuer | null;
}

/** An authorized request, as a handler receives it. */
export interface RouteContext<Body = unknown> {
  readonly node: ComputeNode;
  readonly identity: Identity;
  /** Returns the URL for a volume's clients: its host name if it has one, or else a path on this node. */
  readonly volumeUrl: (name: string) => string;
  readonly client: AccessClient;
  /** All admin routes of this node, by their keys. */
  readonly routes: ReadonlyMap<string, RouteDeclaration>;
  /** The first NAME in the path, or empty if there is none. */
  readonly name: string;
  /** The second NAME in the path, or the organization in Turso's platform API. */
  readonly part: string;
  readonly search: URLSearchParams;
  /** True for `?own=true`, which limits a request to this node. Compute nodes use it to query each other. */
  readonly isOwn: boolean;
  /** The validated JSON body. */
  readonly body: Body;
  readonly request: IncomingMessage;
  /** Aborts, with the refusal, when the client's bound token ends or reads of the route's volumes are blocked. */
  readonly signal: AbortSignal;
  /** The group of the volume that the route creates for Turso's platform API. */
  readonly newTenant?: Partial<Tenant> | undefined;
}

/** A schema for a JSON body, `raw` if the handler reads the request itself, or undefined for no body. */
type BodyKind = GenericSchema | 'raw' | undefined;

export interface RouteDeclaration<Body extends BodyKind = BodyKind, Result = unknown> {
  /** The route's description in docs/reference/roles.md. */
  readonly what: string;
  /** The roles that the route requires. They are checked before the body is validated. */
  readonly need: Need;
  /** body.ts has the common field schemas. A field that the schema lacks is refused. */
  readonly body?: Body;
  /** True if a body that is missing counts as one without fields. */
  readonly isBodyOptional?: boolean;
  /** The names of the query parameters. Any other is refused, except by a GET that lists none. */
  readonly query?: readonly string[];
  /**
   * With `primary`, the request is proxied to the volume's primary if the handler rejects with VOLUME_HELD,
   * and the handler runs again if the volume moves before the response has begun.
   */
  readonly forward?: 'primary';
  /**
   * Maps the NAME in the path, or a field of the body, to what happens to that volume's data, so that a block refuses or
   * stops the route. Only `admin` may `export` despite a block. A test requires every other route to be listed as unaffected.
   */
  readonly accesses?: Readonly<Record<string, DataAccess | 'export'>>;
  /**
   * A route refuses a token without the right to the past, unless it shows only the present, or does so as long as this
   * parameter is missing. The role check finds each VOLUME@WHEN.
   */
  readonly present?: true | { readonly unless: string };
  /** True if the route changes nothing although it is no GET, so that it may run again. */
  readonly isRead?: true;
  /** Whether the audit log records the request. The default is true except for GET. Refusals are always recorded. */
  readonly audit?: boolean;
  /** The status of a JSON response. The default is 200. */
  readonly status?: 201;
  /** Throws an error that takes precedence over an invalid body. */
  precondition?(context: Pick<RouteContext, 'node' | 'name' | 'part'>): unknown;
  /** Returns the JSON response, or a `Streamed` one. */
  handle(
    context: RouteContext<Body extends GenericSchema ? InferOutput<Body> : unknown>,
  ): Result | Promise<Result>;
}

/** Declares a route, and infers the types of its body and its response. */
export function route<Result, Body extends BodyKind = undefined>(
  declaration: RouteDeclaration<Body, Result>,
): RouteDeclaration<Body, Result> {
  return declaration;
}

/** A response that `send` writes itself. `Line` is the type of its JSON lines, if it has any. */
export class Streamed<Line = never> {
  /** Exists only as a type, for clients. */
  declare readonly line: Line;
  readonly send: (response: ServerResponse, signal?: AbortSignal) => Promise<void>;

  constructor(send: (response: ServerResponse, signal?: AbortSignal) => Promise<void>) {
    this.send = send;
  }
}

/** Streams one JSON object per line. `isAbandoned` returns true once the client has disconnected. */
export function jsonLines<Line>(lines: (isAbandoned: () => boolean) => AsyncIterable<Line>): Streamed<Line> {
  return new Streamed((response) =>
    sendLines(
      response,
      lines(() => response.destroyed),
    ),
  );
}
