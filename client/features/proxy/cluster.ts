/**
 * The proxy's view of the cluster: which compute nodes exist, and which of them gets a request.
 *
 * Invariants
 * 1. Only nodes of one cluster are used, even if another cluster gets one of their addresses.
 * 2. A cluster that was reached with TLS is never used without it.
 * 3. Work at a lost node is abandoned only if another node can take it, or after `MAX_WAIT_MS`.
 */
import { crc32 } from 'node:zlib';
import { type NodeReport, REPORT_INTERVAL_MS } from '../../../src/access/proxy-protocol.ts';
import type { Logger } from '../../../src/adapters/logger.ts';
import { BoundedMap } from '../../../src/base/bounded-map.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import { LostStreams } from './lost-streams.ts';
import type { ProxyMemory } from './memory.ts';
import { type LinkOwner, NodeLink } from './node-link.ts';
import type { Trust } from './trust.ts';

/** How long a request waits for a compute node. It covers the restart of a cluster's only one. */
export const MAX_WAIT_MS = 30_000;
/** A request that has been lost with this many nodes may be the cause. */
export const MAX_LOSSES = 3;
/** A node that no other has taken the place of may only be down for maintenance, so it is remembered this long. */
const FORGET_AFTER_MS = 3_600_000;
/** The number of volumes whose primary is remembered. Any node serves the others. */
const MAX_PRIMARIES = 10_000;
/** A hello can have a token that no header could hold, and a node would refuse every report that is asked for with it. */
const MAX_TOKEN_CHARS = 12_000;
/** The states in which a node gets requests, best first. A stopping node still serves its open transactions. */
const PREFERENCE: readonly NodeLink['state'][] = ['ready', 'cut-off', 'stopping'];

export class ProxyCluster implements LinkOwner {
  readonly trust: Trust;
  readonly lostStreams = new LostStreams();
  authorization: string | undefined;
  /** Each is called when a node's state changes, and every `REPORT_INTERVAL_MS`. */
  readonly listeners = new Set<() => void>();
  readonly #given: readonly string[];
  readonly #memory: ProxyMemory;
  readonly #logger: Logger;
  readonly #links = new Map<string, NodeLink>();
  /** When each listed node was last ready, and how many were then. If as many are ready without it, it has been replaced. */
  readonly #listed = new Map<string, { readonly atMs: number; readonly count: number }>();
  readonly #primaries = new BoundedMap<string, string>(MAX_PRIMARIES);
  readonly #logged = new WeakMap<NodeLink, string>();
  readonly #timer = setInterval(() => this.#tick(), REPORT_INTERVAL_MS);

  /** `given` are origins with one scheme. */
  constructor(given: readonly string[], memory: ProxyMemory, trust: Trust, logger: Logger) {
    this.trust = trust;
    this.#given = given;
    this.#memory = memory;
    this.#logger = logger;
    const { urls } = memory.learned;
    for (const url of given) this.#link(url);
    for (const url of urls) this.#noteListed(url, urls.length);
  }

  get links(): readonly NodeLink[] {
    return [...this.#links.values()];
  }

  /** Returns the best node for the volume that `key` stands for, or null if none responds. */
  choose(key: string, except?: ReadonlySet<NodeLink>, primary = this.#primaries.get(key)): NodeLink | null {
    const links = this.links.filter((link) => except?.has(link) !== true);
    const state = PREFERENCE.find((wanted) => links.some((link) => link.state === wanted));
    const able = links.filter((link) => link.state === state);
    const atPrimary = able.find(({ report }) => report?.incarnation === primary);
    if (atPrimary !== undefined) return atPrimary;
    const unlabelled = able.filter(({ report }) => !report?.hasLabel);
    const others = unlabelled.length > 0 ? unlabelled : able;
    // A node opens the volumes that have no primary, so this spreads them.
    return others[crc32(key) % others.length] ?? null;
  }

  /** Returns false if moving a client away from `link` would serve it better. */
  isAsGoodAsAny(link: NodeLink, key: string, primary: string | null = null): boolean {
    if (link.state === 'ready' && link.report?.incarnation === primary) return true;
    const best = this.choose(key, undefined, primary ?? '');
    return (
      best === null || best === link || (best.state === link.state && best.report?.incarnation !== primary)
    );
  }

  /** Keeps a token that a node has accepted. It stays in memory, and serves only to ask for the nodes' URLs. */
  noteToken(authorization: string): void {
    if (authorization.length <= MAX_TOKEN_CHARS && /^[ -~]+$/.test(authorization))
      this.authorization = authorization;
  }

  notePrimary(key: string, incarnation: string): void {
    if (this.#primaries.get(key) !== incarnation) this.#primaries.set(key, incarnation);
  }

  nextChange(): Promise<void> {
    return new Promise((resolve) => {
      const listener = (): void => {
        this.listeners.delete(listener);
        resolve();
      };
      this.listeners.add(listener);
    });
  }

  check({ cluster }: NodeReport, from: NodeLink): void {
    if (cluster === null) return;
    const known = this.#memory.learned.cluster;
    if (known === null) this.#adopt(cluster, from);
    else if (cluster !== known) {
      throw new TidemarkError('WRONG_CLUSTER', 'the compute node belongs to another cluster than before', {
        nextStep: `To use that cluster, delete ${this.#memory.path} and start the proxy again.`,
      });
    }
  }

  onChange(link: NodeLink): void {
    const { report, failure, url } = link;
    const state = report?.state ?? 'unreachable';
    // A connection that is refused after one that was closed is no news, but a wrong certificate is.
    const news = failure !== null && isMisconfigured(failure) ? failure.message : state;
    if (this.#logged.get(link) !== news) {
      const level = state === 'unreachable' || state === 'cut-off' ? 'warn' : 'info';
      this.#logger.log(level, `a compute node is ${state}`, {
        url: url.origin,
        ...(failure && { why: failure.message }),
      });
    }
    this.#logged.set(link, news);
    this.#learn();
    this.#notify();
  }

  close(): void {
    clearInterval(this.#timer);
    for (const link of this.links) link.close();
  }

  #adopt(cluster: string, from: NodeLink): void {
    if (cluster !== this.#memory.formerCluster)
      for (const url of this.#listed.keys()) if (url !== from.url.origin) this.#forget(url);
    this.#memory.update({ cluster, urls: [...this.#listed.keys()].sort() });
  }

  #tick(): void {
    for (const link of this.links) link.tick();
    this.#learn();
    this.#notify();
  }

  #notify(): void {
    const hasReady = this.links.some(({ state }) => state === 'ready');
    for (const link of this.links)
      if ((hasReady && link.isLost) || link.silentMs >= MAX_WAIT_MS) link.abandonWork();
    for (const listener of [...this.listeners]) listener();
  }

  /** A node that is cut off may be one that has been replaced, so only ready ones are believed. */
  #learn(): void {
    const reports = this.links.flatMap(({ state, report }) => (state === 'ready' && report ? report : []));
    if (reports.length === 0) return;
    const isSecure = this.#given[0]?.startsWith('https:') === true;
    if (isSecure) this.trust.learn(reports.map(({ authorities }) => authorities));
    const listed = reports.flatMap(({ urls }) => urls ?? []).flatMap((url) => URL.parse(url) ?? []);
    const running = new Set(
      listed
        .filter(({ protocol }) => protocol === 'https:' || (protocol === 'http:' && !isSecure))
        .map(({ origin }) => origin),
    );
    if (running.size === 0) return;
    const nowMs = performance.now();
    // The lists have a dead node for some seconds more.
    const count = [...running].filter((url) => this.#links.get(url)?.state === 'ready').length;
    for (const url of running) {
      const isNews = !this.#listed.has(url) || this.#links.get(url)?.state === 'ready';
      if (isNews) this.#noteListed(url, Math.max(count, this.#listed.has(url) ? 0 : running.size));
    }
    for (const [url, last] of this.#listed) {
      const isReplaced = count >= last.count || nowMs - last.atMs >= FORGET_AFTER_MS;
      if (isReplaced && !running.has(url) && this.#links.get(url)?.report === null) this.#forget(url);
    }
    this.#memory.update({ urls: [...this.#listed.keys()].sort() });
  }

  #noteListed(url: string, count: number): void {
    this.#listed.set(url, { atMs: performance.now(), count });
    this.#link(url);
  }

  #link(url: string): void {
    if (!this.#links.has(url)) this.#links.set(url, new NodeLink(new URL(url), this));
  }

  /** The URLs of the command line stay, because a new machine may get one of them. */
  #forget(url: string): void {
    this.#listed.delete(url);
    if (this.#given.includes(url)) return;
    this.#logger.log('info', 'forgot a compute node that has left the cluster', { url });
    this.#links.get(url)?.close();
    this.#links.delete(url);
  }
}

/** Returns true for a failure that will not pass by itself. */
export function isMisconfigured(failure: Error): boolean {
  const { code = '' } = failure as NodeJS.ErrnoException;
  return /^(?:WRONG_CLUSTER|UNSUPPORTED)$|CERT|^ERR_SSL|^UNABLE_TO|^EPROTO$/.test(code);
}

/** It names no address, because the client may have no token. */
export function noComputeNode(): TidemarkError {
  return new TidemarkError('UNAVAILABLE', 'the proxy reaches no compute node, so the request has not run', {
    nextStep: "Retry later. The proxy's log says why it cannot use each node.",
  });
}
