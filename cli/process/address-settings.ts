/** The settings for the addresses that clients use, for `compute-node` and `up`. */
import { checkVolume } from '../../client/remote/target.ts';
import { parsePublicUrl } from '../../src/access/public-url.ts';
import { formatVolumeDomain, parseVolumeDomain } from '../../src/access/volume-domain.ts';

export const ADDRESS_SETTINGS = {
  publicUrl: {
    key: 'publicUrl',
    placeholder: 'URL',
    help: 'URL of the proxy or load balancer through which clients connect: https://db.example.com',
    parse: (text: string): string => parsePublicUrl(text),
  },
  volumeDomain: {
    key: 'volumeDomain',
    placeholder: 'DOMAIN',
    help: 'give each volume a host name: db.example.com, or a pattern such as {volume}-myorg.example.com; behind a proxy, add the public scheme and port: https://db.example.com',
    parse: (text: string): string => formatVolumeDomain(parseVolumeDomain(text)),
  },
  defaultVolume: {
    key: 'defaultVolume',
    placeholder: 'NAME',
    help: 'volume for the requests that name none, including those whose URL lacks its last slash; default: none',
    parse: (text: string): string => {
      checkVolume(text);
      return text;
    },
  },
} as const;
