/**
 * Hrana over HTTP (`POST /v3/pipeline`), with a keep-alive connection per client and preformatted JSON
 * bodies.
 */
import type { Agent } from 'node:http';
import { agentOf, requestOf } from '../drivers/request.ts';
import type { WsTarget } from '../drivers/ws.ts';
import {
  type Arg,
  beginSql,
  type Mode,
  type Row,
  type SqlClient,
  type SqlRunner,
  type SqlStatement,
  type SqlWay,
} from './way.ts';
import { argJson, countRows, type ExecuteResponse, readRows } from './ws.ts';

export function httpWay(target: WsTarget): SqlWay {
  return {
    name: 'HTTP',
    connect: async () => new HttpClient(target),
    close: async () => {},
  };
}

export class HttpClient implements SqlClient {
  readonly #target: WsTarget;
  readonly #agent: Agent;

  constructor(target: WsTarget, agent: Agent = agentOf(target, { keepAlive: true, maxSockets: 1 })) {
    this.#target = target;
    this.#agent = agent;
  }

  async run(sql: string, args: readonly Arg[]): Promise<number> {
    return countRows(await this.#execute(sql, args));
  }

  async query(sql: string, args: readonly Arg[]): Promise<readonly Row[]> {
    return firstRows(await this.#execute(sql, args));
  }

  async batch(statements: readonly SqlStatement[], mode: Mode): Promise<void> {
    const steps = [`{"stmt":{"sql":"${beginSql(mode)}"}}`];
    const ok = (step: number): string => `{"type":"ok","step":${step}}`;
    for (const { sql, args } of statements) {
      steps.push(`{"condition":${ok(steps.length - 1)},"stmt":${stmtJson(sql, args)}}`);
    }
    steps.push(`{"condition":${ok(steps.length - 1)},"stmt":{"sql":"COMMIT"}}`);
    steps.push(`{"condition":{"type":"not","cond":${ok(steps.length - 1)}},"stmt":{"sql":"ROLLBACK"}}`);
    const response = await this.#pipeline(
      null,
      `{"type":"batch","batch":{"steps":[${steps.join(',')}]}},{"type":"close"}`,
    );
    const noErrors = `"step_errors":[${new Array<string>(steps.length).fill('null').join(',')}]`;
    if (!response.includes(noErrors)) throw new Error(`a batch failed: ${response.slice(0, 2_000)}`);
  }

  async transaction(work: (inside: SqlRunner) => Promise<void>, mode: Mode): Promise<void> {
    let baton: string | null = null;
    const execute = async (sql: string, args: readonly Arg[], last = ''): Promise<string> => {
      const response = await this.#pipeline(baton, `{"type":"execute","stmt":${stmtJson(sql, args)}}${last}`);
      baton = /"baton":"([^"]+)"/.exec(response)?.[1] ?? null;
      return response;
    };
    await execute(beginSql(mode), []);
    try {
      await work({
        run: async (sql, args) => countRows(await execute(sql, args)),
        query: async (sql, args) => firstRows(await execute(sql, args)),
      });
    } catch (error) {
      await execute('ROLLBACK', [], ',{"type":"close"}').catch(() => undefined);
      throw error;
    }
    await execute('COMMIT', [], ',{"type":"close"}');
  }

  close(): void {
    this.#agent.destroy();
  }

  #execute(sql: string, args: readonly Arg[]): Promise<string> {
    return this.#pipeline(null, `{"type":"execute","stmt":${stmtJson(sql, args)}},{"type":"close"}`);
  }

  #pipeline(baton: string | null, requests: string): Promise<string> {
    const { httpOrigin, volume, authToken } = this.#target;
    const path = `/${encodeURIComponent(volume)}`;
    const body = `{"baton":${JSON.stringify(baton)},"requests":[${requests}]}`;
    return new Promise((resolve, reject) => {
      const request = requestOf(this.#target)(
        `${httpOrigin}${path}/v3/pipeline`,
        {
          method: 'POST',
          agent: this.#agent,
          headers: {
            'content-type': 'application/json',
            'content-length': Buffer.byteLength(body),
            ...(authToken === null ? {} : { authorization: `Bearer ${authToken}` }),
          },
        },
        (response) => {
          const chunks: Buffer[] = [];
          response.on('data', (chunk: Buffer) => chunks.push(chunk));
          response.on('error', reject);
          response.on('end', () => {
            const text = Buffer.concat(chunks).toString('utf8');
            if (response.statusCode !== 200 || text.includes('"type":"error"')) {
              reject(
                new Error(`the server responded with status ${response.statusCode}: ${text.slice(0, 2_000)}`),
              );
            } else resolve(text);
          });
        },
      );
      request.on('error', reject);
      request.end(body);
    });
  }
}

/** Returns the rows of the pipeline's first request. */
function firstRows(text: string): readonly Row[] {
  const { results } = JSON.parse(text) as {
    readonly results: readonly { readonly response: ExecuteResponse }[];
  };
  return readRows(results[0]!.response);
}

function stmtJson(sql: string, args: readonly Arg[]): string {
  return `{"sql":${JSON.stringify(sql)},"args":[${args.map(argJson).join(',')}]}`;
}
