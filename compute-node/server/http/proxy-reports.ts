/**
 * Keeps each `tidemark proxy` informed of this node's state, on a response that stays open. Its lines are also the
 * node's sign of life. A proxy has no token of its own, so only the compute nodes' URLs need one, as batons do.
 */
import { once } from 'node:events';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { type NodeReport, REPORT_INTERVAL_MS } from '../../../src/access/proxy-protocol.ts';
import { nodeTimers } from '../../../src/adapters/timers.ts';
import { within } from '../../../src/adapters/within.ts';
import { queryOf } from '../transport/request-target.ts';
import { noSuchEndpoint } from './endpoints.ts';
import type { ServerContext } from './server-context.ts';

export type NodeStanding = Omit<NodeReport, 'authorities'>;

/** A token is checked again this often, because it may expire or be revoked. */
const TOKEN_CHECK_MS = 10_000;

export class ProxyReports {
  readonly #context: ServerContext;
  readonly #standing: (() => NodeStanding) | undefined;
  /** The open responses, each with the function that writes its next line. */
  readonly #followers = new Map<ServerResponse, () => void>();

  constructor(context: ServerContext, standing: (() => NodeStanding) | undefined) {
    this.#context = context;
    this.#standing = standing;
  }

  async respond(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const standing = this.#standing;
    if (standing === undefined) throw noSuchEndpoint('POST', '-/proxy');
    this.#context.origins.checkAdminRequest(request);
    let hasToken = await this.#hasToken(request);
    let last = '';
    const report = (): void => {
      const { urls, ...rest } = standing();
      const line = JSON.stringify({ ...rest, authorities: this.#authorities, urls: hasToken ? urls : null });
      if (response.writableNeedDrain) response.destroy();
      else response.write(line === last ? '\n' : `${line}\n`);
      last = line;
    };
    response.writeHead(200, { 'content-type': 'application/x-ndjson', 'x-accel-buffering': 'no' });
    report();
    if (response.closed || !queryOf(request.url ?? '').has('follow')) return void response.end();
    const checkToken = async (): Promise<void> => {
      hasToken = await this.#hasToken(request);
    };
    const timers = [setInterval(report, REPORT_INTERVAL_MS), setInterval(checkToken, TOKEN_CHECK_MS)];
    this.#followers.set(response, report);
    response.once('close', () => {
      for (const timer of timers) clearInterval(timer);
      this.#followers.delete(response);
    });
  }

  /** Reports that the node is stopping, and waits for the proxies to disconnect. Each does so when it has no work left here. */
  async dismiss(timeoutMs: number): Promise<void> {
    const left = [...this.#followers].map(([response, report]) => {
      report();
      return once(response, 'close');
    });
    await within<unknown>(nodeTimers, timeoutMs, Promise.allSettled(left), null);
  }

  close(): void {
    for (const response of this.#followers.keys()) response.destroy();
  }

  get #authorities(): string | null {
    return this.#context.tls?.certificates.authoritiesForClients ?? null;
  }

  async #hasToken({ headers }: IncomingMessage): Promise<boolean> {
    try {
      const { binding, group } = await this.#context.auth.checkHeader(headers.authorization);
      if (binding !== undefined) await this.#context.boundTokens().check(binding);
      if (group !== undefined) await this.#context.boundTokens().groups.check(group);
      return true;
    } catch {
      return false;
    }
  }
}
