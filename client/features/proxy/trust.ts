/**
 * Decides which certificates the proxy accepts. It begins with the operator's pin or CA file, or with the system's CAs.
 * The nodes add their own CAs over trusted connections. A CA that they have once reported counts only while they still
 * do, so a removed CA stops working. The operator's other CAs stay, because a node may get a certificate from one.
 */
import { createSecureContext, getCACertificates, type SecureContext } from 'node:tls';
import { urlToHttpOptions } from 'node:url';
import { isOwnAuthority, PEM_CERTIFICATE } from '../../../src/adapters/tls/certificates.ts';
import { pinnedAuthority, pinOf } from '../../../src/adapters/tls/pin.ts';
import { unlessThrown } from '../../../src/base/errors.ts';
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
    const { authorities, reported } = this.#memory.learned;
    if (reported.includes(this.#pin) && !authorities.includes(null)) return;
    const { hostname, port = 443 } = urlToHttpOptions(url);
    try {
      this.#given = await pinnedAuthority({ host: hostname ?? '', port: Number(port) }, this.#pin);
    } catch (error) {
      // This node's certificate may be from a learned CA.
      if (authorities.every((pem) => pem === null)) throw error;
    }
  }

  /** Takes the `authorities` of all ready nodes. */
  learn(ofNodes: readonly (string | null)[]): void {
    const authorities = [...new Set(ofNodes)].sort();
    const { learned } = this.#memory;
    if (JSON.stringify(authorities) === JSON.stringify(learned.authorities)) return;
    const pins = authorities.flatMap((pem) => pem?.match(PEM_CERTIFICATE) ?? []).map(pinOrNothing);
    this.#memory.update({
      authorities,
      reported: [...new Set([...learned.reported, ...pins])].filter(Boolean),
    });
  }

  get context(): SecureContext {
    const { authorities } = this.#memory.learned;
    const key = JSON.stringify([authorities, this.#given]);
    if (this.#made?.key !== key) {
      const ca = [...authorities.filter((pem) => pem !== null), ...this.#lastingGiven()];
      this.#made = { key, context: createSecureContext({ ca }) };
    }
    return this.#made.context;
  }

  #lastingGiven(): readonly string[] {
    const { authorities, reported } = this.#memory.learned;
    // A node stops reporting the operator's own CA when it gets a separate certificate for clients from that.
    const isRetired = (pem: string): boolean =>
      reported.includes(pinOrNothing(pem)) && (isOwnAuthority(pem) || !authorities.includes(null));
    const ofSystem = this.#given === undefined && this.#pin === undefined ? getCACertificates() : [];
    return [this.#given ?? '', ...ofSystem]
      .map((text) => text.replace(PEM_CERTIFICATE, (pem) => (isRetired(pem) ? '' : pem)))
      .filter((text) => text.trim() !== '');
  }
}

function pinOrNothing(pem: string): string {
  return unlessThrown(() => pinOf(pem), '');
}
