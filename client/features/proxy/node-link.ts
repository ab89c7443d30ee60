/**
 * The proxy's link to one address: its connections, and the reports of the compute node there. The reports are the only
 * sign of life that counts, because a statement may be silent for hours.
 */
import type { Agent, ClientRequest, IncomingMessage, OutgoingHttpHeaders } from 'node:http';
import { connect, isIP, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect as connectTls } from 'node:tls';
import { urlToHttpOptions } from 'node:url';
import { probeBy } from '../../../compute-node/server/peers/probe.ts';
import {
  type NodeReport,
  PROXY_HEADER,
  REPORT_INTERVAL_MS,
  REPORT_PATH,
} from '../../../src/access/proxy-protocol.ts';
import { lookup } from '../../../src/adapters/network/host-names.ts';
import { http } from '../../../src/adapters/network/lean-http.ts';
import { DEFAULT_DEADLINES, scaledDeadlines } from '../../../src/base/deadlines.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import type { Trust } from './trust.ts';

/** A node gets no new work after this much silence. That costs nothing, because another node forwards the work. */
const QUIET_MS = 3 * REPORT_INTERVAL_MS;
/** Far shorter than a compute node's keep-alive time, so that a node never closes a connection that is just being used. */
const IDLE_CONNECTION_MS = 4_000;

/** The extra time of a silent node whose machine still accepts connections. */
const STALL_ALLOWANCE_MS = DEFAULT_DEADLINES.stalledMs - DEFAULT_DEADLINES.silentMs;
/** An application may be farther from the nodes than those are from each other. */
const probe = probeBy(scaledDeadlines(2));

export interface LinkOwner {
  readonly trust: Trust;
  /** The `Authorization` of a client that a node has accepted, with which the proxy asks for the nodes' URLs. */
  readonly authorization: string | undefined;
  /** Throws if the report is of another cluster. */
  check(report: NodeReport, from: NodeLink): void;
  onChange(link: NodeLink): void;
}

/** Something that runs at the node. */
export interface Work {
  /** Ends it, because the node is lost. */
  abandon(): void;
}

export class NodeLink {
  readonly url: URL;
  /** The latest report, or null if the last attempt to get one has failed with `failure`. */
  report: NodeReport | null = null;
  failure: Error | null = null;
  /** It is counted in ticks, so that a pause of this process makes no node seem silent. */
  silentMs = 0;
  readonly #owner: LinkOwner;
  readonly #agent: Agent;
  readonly #work = new Set<Work>();
  #stalledMs = DEFAULT_DEADLINES.stalledMs;
  #watch: {
    readonly request: ClientRequest;
    readonly authorization: string | undefined;
    ageMs: number;
  } | null = null;
  /** The incarnation that knows that the proxy has left it. */
  #released: string | null = null;
  /** True if the silent node's machine has not even accepted a connection, so the node is not merely stalled. */
  #isUnreachable = false;
  #isProbed = false;
  #isClosed = false;

  constructor(url: URL, owner: LinkOwner) {
    this.url = url;
    this.#owner = owner;
    const agent = new http.Agent({ keepAlive: true, timeout: IDLE_CONNECTION_MS });
    this.#agent = Object.assign(agent, { createConnection: () => this.connect() });
    void this.#follow();
  }

  get state(): NodeReport['state'] | 'silent' {
    return this.report === null || this.silentMs >= QUIET_MS ? 'silent' : this.report.state;
  }

  /** True if the cluster itself would give the node up. */
  get isLost(): boolean {
    return this.silentMs >= this.#stalledMs || this.#isUnreachable || this.report?.state === 'cut-off';
  }

  connect(): Socket {
    const { hostname, port } = urlToHttpOptions(this.url);
    const isSecure = this.url.protocol === 'https:';
    const options = { host: hostname ?? '', port: Number(port ?? (isSecure ? 443 : 80)), lookup };
    if (!isSecure) return connect(options).setNoDelay();
    const servername = isIP(options.host) === 0 ? options.host : undefined;
    return connectTls({ ...options, servername, secureContext: this.#owner.trust.context }).setNoDelay();
  }

  request(method: string, path: string, headers: OutgoingHttpHeaders): ClientRequest {
    return http.request({ method, path, headers: { host: this.url.host, ...headers }, agent: this.#agent });
  }

  begin(work: Work): void {
    this.#work.add(work);
  }

  end(work: Work): void {
    this.#work.delete(work);
    this.#releaseIfDone();
  }

  abandonWork(): void {
    for (const work of [...this.#work]) work.abandon();
  }

  /** Called every `REPORT_INTERVAL_MS`. */
  tick(): void {
    this.silentMs += REPORT_INTERVAL_MS;
    if (this.#work.size > 0 && this.silentMs >= this.#stalledMs - STALL_ALLOWANCE_MS) void this.#probe();
    const watch = this.#watch;
    if (watch === null) return;
    watch.ageMs += REPORT_INTERVAL_MS;
    if (Math.min(this.silentMs, watch.ageMs) >= this.#stalledMs)
      watch.request.destroy(new Error('it does not respond'));
    else if (
      this.state === 'ready' &&
      this.report?.urls === null &&
      watch.authorization !== this.#owner.authorization
    )
      this.#endWatch();
  }

  close(): void {
    this.#isClosed = true;
    this.abandonWork();
    this.#endWatch();
    this.#agent.destroy();
  }

  async #probe(): Promise<void> {
    if (this.#isProbed) return;
    this.#isProbed = true;
    const accepted = await probe({ url: this.url.origin });
    // A report that has arrived meanwhile has reset the flag.
    if (accepted !== null || !this.#isProbed) return;
    this.#isUnreachable = true;
    this.#owner.onChange(this);
  }

  /** A stopping node waits for this before it refuses work and closes its connections. */
  #releaseIfDone(): void {
    const { report } = this;
    if (report?.state !== 'stopping' || this.#work.size > 0 || this.#released === report.incarnation) return;
    this.#released = report.incarnation;
    this.#agent.destroy();
    this.#endWatch();
  }

  #endWatch(): void {
    const watch = this.#watch;
    this.#watch = null;
    watch?.request.destroy();
  }

  async #follow(): Promise<void> {
    while (!this.#isClosed) {
      const failure = await this.#readReports().catch((error: Error) => error);
      if (failure === null) continue;
      this.report = null;
      this.failure = failure;
      this.#owner.onChange(this);
      await sleep(REPORT_INTERVAL_MS);
    }
  }

  /** Returns null if the proxy has ended the reports itself. */
  async #readReports(): Promise<Error | null> {
    await this.#owner.trust.prepare(this.url);
    if (this.#isClosed) return null;
    const { authorization } = this.#owner;
    const headers = {
      host: this.url.host,
      [PROXY_HEADER]: 'reports',
      ...(authorization && { authorization }),
    };
    const path = `${REPORT_PATH}?follow`;
    const requested = http.request({ method: 'POST', path, headers, createConnection: () => this.connect() });
    this.#watch = { request: requested, authorization, ageMs: 0 };
    const failure = await new Promise<Error>((resolve) => {
      requested
        .on('error', resolve)
        .on('response', (response) => this.#takeReports(response).then(resolve, resolve));
      requested.end();
    });
    const isOwnEnd = this.#watch === null;
    this.#endWatch();
    return isOwnEnd ? null : failure;
  }

  async #takeReports(response: IncomingMessage): Promise<Error> {
    if (response.statusCode !== 200) return refusal(this.url, response.statusCode);
    let rest = '';
    for await (const text of response.setEncoding('utf8')) {
      const lines = `${rest}${text}`.split('\n');
      rest = lines.pop() ?? '';
      for (const line of lines) this.#takeLine(line);
    }
    return new Error('it has closed the connection');
  }

  #takeLine(line: string): void {
    const isNews = line !== '' || this.state === 'silent';
    if (line !== '') {
      const report = JSON.parse(line) as NodeReport;
      this.#owner.check(report, this);
      this.report = report;
      this.failure = null;
      this.#stalledMs = report.stalledMs;
    }
    this.silentMs = 0;
    this.#isProbed = false;
    this.#isUnreachable = false;
    if (isNews) this.#owner.onChange(this);
    this.#releaseIfDone();
  }
}

function refusal({ origin }: URL, status: number | undefined): Error {
  if (status === 503) return new Error('it is starting or stopping');
  return new TidemarkError('UNSUPPORTED', `${origin} responds to the proxy with status ${status}`, {
    nextStep: 'Give the URL of a compute node of release 0.11 or later, with https:// if it has TLS.',
  });
}
