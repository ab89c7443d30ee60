/**
 * Decides which certificates the proxy accepts. It begins with the operator's pin or CA file, or with the system's CAs.
 * Once the nodes have named their own CAs over trusted connections, those take its place, so a removed CA stops working.
 */
import { createSecureContext, getCACertificates, type SecureContext } from 'node:tls';
import { urlToHttpOptions } from 'node:url';
import { pinnedAuthority } from '../../src/adapters/tls/pin.ts';
import type { ProxyMemory } from './memory.ts';

export interface GivenTrust {
  /** CA certificates as PEM. */
  readonly ca?: string | undefined;
  readonly pin?: string | undefined;
}

export class Trust {
  readonly #pin: string | undefined;
  readonly #memory: ProxyMemory;
  #given: string | undefined;
  #made: { readonly key: string; readonly context: SecureContext } | null = null;

  constructor({ ca, pin }: GivenTrust, memory: ProxyMemory) {
    this.#given = ca;
    this.#pin = pin;
    this.#memory = memory;
  }

  /** Fetches the pinned CA from this node if it is needed. Rejects with UNAVAILABLE or WRONG_CLUSTER. */
  async prepare(url: URL): Promise<void> {
    if (this.#pin === undefined || this.#given !== undefined) return;
    const { authorities } = this.#memory.learned;
    if (authorities.some((pem) => pem !== null)) return;
    const { hostname, port = 443 } = urlToHttpOptions(url);
    this.#given = await pinnedAuthority({ host: hostname ?? '', port: Number(port) }, this.#pin);
  }

  get context(): SecureContext {
    const given = (): readonly string[] => {
      if (this.#given !== undefined) return [this.#given];
      return this.#pin === undefined ? getCACertificates() : [];
    };
    const { authorities } = this.#memory.learned;
    const key = JSON.stringify([authorities, this.#given]);
    if (this.#made?.key !== key)
      this.#made = {
        key,
        context: createSecureContext({ ca: authorities.flatMap((pem) => pem ?? given()) }),
      };
    return this.#made.context;
  }
}
