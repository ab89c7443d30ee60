/**
 * The admin API as its clients see it: the types of each route's request and response, derived from the route
 * table. This module imports only types, so the command and the console load no server code through it.
 */
import type { GenericSchema, InferInput } from 'valibot';
import type { Streamed } from './route.ts';
import type { CORE_ROUTES } from './routes.ts';

export type { KilledStatement } from './statements.ts';
export type { ClusterReport, NodeReport, VolumeReport } from './status.ts';
export type { VolumePage } from './volumes.ts';

/** Each feature adds the type of its routes, with `declare module`. */
// biome-ignore lint/suspicious/noEmptyInterface: the features fill it
export interface FeatureRoutes {}

type Routes = typeof CORE_ROUTES & FeatureRoutes;
type ResultOf<R extends AdminRoute> = Awaited<ReturnType<Routes[R]['handle']>>;
type InputOf<Schema> = Schema extends GenericSchema ? InferInput<Schema> : never;

/** A route's method and path, for example `DELETE /-/volumes/NAME`. */
export type AdminRoute = keyof Routes;
/** The JSON body that a route accepts. */
export type BodyOf<R extends AdminRoute> = InputOf<Routes[R]['body']>;
/** The JSON response of a route. */
export type ResponseOf<R extends AdminRoute> = Exclude<ResultOf<R>, Streamed<unknown>>;
/** One line of a route's streamed response. */
export type LineOf<R extends AdminRoute> = Extract<ResultOf<R>, Streamed<unknown>>['line'];

export interface AdminRequest<R extends AdminRoute> {
  /** The value of each NAME in the path. */
  readonly names?: readonly string[];
  /** Undefined parameters are omitted, and a list repeats its parameter. */
  readonly query?: Readonly<Record<string, string | number | boolean | readonly string[] | undefined>>;
  readonly body?: BodyOf<R>;
}

export interface EncodedRequest {
  readonly method: 'GET' | 'POST' | 'PUT' | 'DELETE';
  /** The path and the query. */
  readonly path: string;
  /** A POST without fields has an empty object as its body. */
  readonly body: unknown;
}

export function encodeRequest<R extends AdminRoute>(
  route: R,
  { names = [], query = {}, body }: AdminRequest<R>,
): EncodedRequest {
  const [method, pattern] = route.split(' ') as [EncodedRequest['method'], string];
  let next = 0;
  const path = pattern.replaceAll('NAME', () => encodeURIComponent(names[next++] ?? ''));
  const search = new URLSearchParams();
  for (const [name, value] of Object.entries(query))
    for (const item of [value ?? []].flat()) search.append(name, String(item));
  return {
    method,
    path: String(search) === '' ? path : `${path}?${search}`,
    body: body ?? (method === 'POST' ? {} : undefined),
  };
}
