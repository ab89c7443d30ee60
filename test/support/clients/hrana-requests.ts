/** Builds Hrana requests as JSON, and sends pipelines of them over HTTP. */
import { type JsonResponse, postJson } from './raw-clients.ts';

export const execute = (sql: string, args: unknown[] = []) => ({ type: 'execute', stmt: { sql, args } });
export const integer = (value: number) => ({ type: 'integer', value: `${value}` });
export const text = (value: string) => ({ type: 'text', value });

/** Sends pipelines to the server at `url`, which is a function because the URL may not be known yet. */
export function pipelinesTo(url: () => string) {
  const pipeline = (
    requests: unknown[],
    baton: string | null = null,
    version = 'v3',
  ): Promise<JsonResponse> => postJson(`${url()}/${version}/pipeline`, { baton, requests });
  /** Runs one statement on its own stream and returns its result. */
  const one = async (sql: string, args: unknown[] = []) =>
    (await pipeline([execute(sql, args), { type: 'close' }])).body.results[0];
  return { pipeline, one };
}
