/**
 * Checks at the start that the advertised URL leads to this process. It opens a link with a worthless key and looks for
 * that key's arrival, so a stranger at the URL learns nothing. The result is only a warning, because some networks do
 * not route a machine's own public address back to it.
 */
import { randomUUID } from 'node:crypto';
import type { IncomingHttpHeaders } from 'node:http';
import { isLoopback } from '../../../src/adapters/tls/options.ts';
import { parseHostPort } from '../../../src/register/node-list.ts';
import type { ClusterNode } from '../../../src/register/values.ts';
import type { Dial } from '../../peers/links.ts';
import { peerHeaders } from '../../peers/peer-key.ts';

export const ADVERTISE_ADVICE =
  'Set --advertise-url to a URL at which other compute nodes reach this very process.';

export class AdvertisedUrlCheck {
  readonly #key = randomUUID();
  #hasArrived = false;

  /** Returns true if the request for a link is this check's own. The caller then refuses it. */
  recognizes(headers: IncomingHttpHeaders): boolean {
    const isOwn = Object.entries(peerHeaders(this.#key, '')).every(
      ([name, value]) => headers[name] === value,
    );
    this.#hasArrived ||= isOwn;
    return isOwn;
  }

  /** Returns a warning unless `url` leads here. */
  async run(url: string, dialWith: (secret: () => Promise<string>) => Dial): Promise<string | null> {
    const why = await dialWith(async () => this.#key)({ computeId: '', url }).then(
      (channel) => {
        channel.close();
        return 'another server responds there';
      },
      (error: Error) => (error.cause instanceof Error ? error.cause : error).message,
    );
    return this.#hasArrived ? null : `the advertised URL ${url} does not lead to this compute node: ${why}`;
  }
}

/** Returns a warning if the URL is valid only on this machine, although the cluster has others. */
export function localUrlWarning(url: string, nodes: readonly Pick<ClusterNode, 'address'>[]): string | null {
  const isLocal = URL.canParse(url) && isLoopback(new URL(url).hostname.replace(/^\[|\]$/g, ''));
  if (!isLocal || nodes.every(({ address }) => isLoopback(parseHostPort(address).host))) return null;
  return `the advertised URL ${url} does not lead to this compute node from other machines`;
}
