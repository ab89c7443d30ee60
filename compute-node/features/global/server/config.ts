/** The settings that tell a compute node about regions. */
import { isLoopback } from '../../../../src/adapters/tls/options.ts';
import { badRequest } from '../../../../src/base/errors.ts';
import { VOLUME_NAME_PATTERN } from '../../../../src/base/limits.ts';

export interface PeerRegion {
  readonly name: string;
  /** The origin of one of its compute nodes, or of their load balancer. */
  readonly url: string;
}

export interface RegionsConfig {
  /** The name of this cluster's region. */
  readonly region?: string;
  /** The other regions. A region may be listed with several addresses, which are tried in turn. */
  readonly peerRegion?: readonly PeerRegion[];
  /** The file with the tokens that the other regions accept. It is read again when it changes. */
  readonly peerRegionTokenFile?: string;
  /** A CA to trust for the other regions' certificates, besides the system's and the cluster's own. */
  readonly peerRegionCa?: string;
}

export function parseRegionName(text: string): string {
  if (VOLUME_NAME_PATTERN.test(text)) return text;
  throw badRequest(`"${text}" is not a valid name of a region: use lower-case letters, digits and hyphens`);
}

/** Parses `eu=https://a.example.com,eu=https://b.example.com`. Throws BAD_REQUEST. */
export function parsePeerRegions(text: string): readonly PeerRegion[] {
  return text.split(',').map((entry) => {
    const [, name, address] = /^\s*([^=]*)=(\S*)\s*$/.exec(entry) ?? [];
    const url = address !== undefined && URL.canParse(address) ? new URL(address) : null;
    if (
      name === undefined ||
      url === null ||
      !/^https?:$/.test(url.protocol) ||
      url.href !== `${url.origin}/`
    )
      throw badRequest(
        `"${entry}" is not NAME=URL, with a URL that has no path, such as https://eu.example.com:8080`,
      );
    return { name: parseRegionName(name), url: url.origin };
  });
}

/** Returns a warning, or null if there is none. Throws BAD_REQUEST if the settings contradict each other. */
export function checkRegions({ region, peerRegion = [] }: RegionsConfig): string | null {
  if (peerRegion.length > 0 && region === undefined)
    throw badRequest('--peer-region needs --region', {
      nextStep: 'Name the region of this cluster with --region.',
    });
  if (peerRegion.some(({ name }) => name === region))
    throw badRequest(`--peer-region names '${region}', which is the region of this cluster`);
  const plain = peerRegion.find(({ url }) => url.startsWith('http:') && !isLoopback(new URL(url).hostname));
  return plain === undefined
    ? null
    : `region '${plain.name}' is reached without TLS: others on the network can read and change its data and token`;
}
