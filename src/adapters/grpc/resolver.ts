/**
 * Gives gRPC channels their addresses. The resolver of grpc-js has two drawbacks: a new channel knows no address while
 * the name server is down, and a closed channel leaves its unfinished connections open. grpc-js passes each address to
 * `net.connect` as it is, so this resolver adds a signal that destroys them.
 */
import { isIP } from 'node:net';
import { type ChannelOptions, experimental, Metadata, status } from '@grpc/grpc-js';
import { addressesOf } from '../network/host-names.ts';

const SCHEME = 'tidemark';
/** The channel option that holds the AbortSignal for the channel's sockets. */
export const SIGNAL_OPTION = 'tidemark.signal';
/** A channel asks for a lookup after every failed attempt to connect. */
const LOOKUP_INTERVAL_MS = 1_000;

/** Returns the gRPC target for HOST:PORT. */
export function targetOf(address: string): string {
  return `${SCHEME}:${address}`;
}

class NodeResolver implements experimental.Resolver {
  readonly #host: string;
  readonly #port: number;
  readonly #signal: AbortSignal;
  readonly #listener: experimental.ResolverListener;
  /** The timer of the lookup that is due or running. */
  #timer: NodeJS.Timeout | undefined;
  #nextLookupAtMs = 0;

  constructor(
    { path }: experimental.GrpcUri,
    listener: experimental.ResolverListener,
    options: ChannelOptions,
  ) {
    const { host = path, port = 0 } = experimental.splitHostPort(path) ?? {};
    this.#host = host;
    this.#port = port;
    this.#signal = options[SIGNAL_OPTION];
    this.#listener = listener;
  }

  static getDefaultAuthority({ path }: experimental.GrpcUri): string {
    return path;
  }

  updateResolution(): void {
    if (this.#nextLookupAtMs > 0 && isIP(this.#host) !== 0) return;
    const delayMs = Math.max(0, this.#nextLookupAtMs - performance.now());
    this.#timer ??= setTimeout(() => void this.#resolve(), delayMs).unref();
  }

  /** grpc-js also calls this for an idle channel, and uses the resolver again later. */
  destroy(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    this.#nextLookupAtMs = 0;
  }

  async #resolve(): Promise<void> {
    const timer = this.#timer;
    const found = await addressesOf(this.#host).catch((error: Error) => error);
    if (timer !== this.#timer) return;
    this.#timer = undefined;
    this.#nextLookupAtMs = performance.now() + LOOKUP_INTERVAL_MS;
    if (Array.isArray(found)) {
      const value = found.map(({ address }) => ({
        addresses: [{ host: address, port: this.#port, signal: this.#signal }],
      }));
      this.#listener({ ok: true, value }, {}, null, '');
      return;
    }
    const details = `its host name cannot be resolved (${found.message})`;
    this.#listener(
      { ok: false, error: { code: status.UNAVAILABLE, details, metadata: new Metadata() } },
      {},
      null,
      '',
    );
    this.updateResolution();
  }
}

experimental.registerResolver(SCHEME, NodeResolver);
