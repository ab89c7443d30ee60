/** Requests of Hrana as JSON, and pipelines of them over HTTP. */
import { type JsonResponse, postJson } from './hrana-server.ts';

export const execute = (sql: string, args: unknown[] = []) => ({ type: 'execute', stmt: { sql, args } });
export const integer = (value: number) => ({ type: 'integer', value: `${value}` });
export const text = (value: string) => ({ type: 'text', value });

/** Sends pipelines to the server at `url`, which may be known later only. */
export function pipelinesTo(url: () => string) {
  const pipeline = (
    requests: unknown[],
    baton: string | null = null,
    version = 'v3',
  ): Promise<JsonResponse> => postJson(`${url()}/${version}/pipeline`, { baton, requests });
  /** The result of one statement by itself. */
  const one = async (sql: string, args: unknown[] = []) =>
    (await pipeline([execute(sql, args), { type: 'close' }])).body.results[0];
  return { pipeline, one };
}
