/** Asks a compute node about its volume domain, because a URL does not show whether its host names a volume. */
import {
  DOMAIN_HEADER,
  HOST_VOLUME_HEADER,
  parseVolumeDomain,
  splitAddress,
  urlInDomain,
  type VolumeDomain,
} from '../../src/access/volume-domain.ts';
import { badRequest } from '../../src/base/errors.ts';
import { AdminClient } from './admin.ts';
import { chooseNode } from './choose-node.ts';
import { isVolumeAlone, mayNameVolume, parsePlace, type Target, targetUrl, withVolume } from './target.ts';

interface HostReport {
  readonly domain: VolumeDomain | null;
  readonly hostVolume: string | null;
}

/** Returns the target at a node that responds, with the volume that its host name addresses. Rejects if its path names another. */
export async function locate(given: Target): Promise<Target> {
  const target = await chooseNode(given);
  if (target.domain !== undefined || !mayNameVolume(new URL(target.httpOrigin))) return target;
  const report = await hostReport(target);
  const [name, rest] = splitAddress(target.volume);
  // Without a report, the host may still be a volume's. It would then refuse a path that names `main`.
  if (report?.hostVolume == null || report.domain === null) return withVolume(target, target.volume);
  const { domain, hostVolume } = report;
  if (name === '' || target.mayBeOfHost === true || name === hostVolume)
    return { ...target, volume: hostVolume + rest, domain, mayBeOfHost: undefined };
  throw badRequest(
    `${target.httpOrigin} addresses the volume '${hostVolume}', but the path names '${name}'`,
    { nextStep: "Remove the path, or use the other volume's host name." },
  );
}

/** Resolves a command's argument, which is a volume on the compute node of `here` or a URL. */
export async function locatePlace(place: string | undefined, here: Target): Promise<Target> {
  if (place === undefined) return locate(here);
  return isVolumeAlone(place) ? withVolume(await locate(here), place) : locate(parsePlace(place, here));
}

/** Returns the URL to give to a volume's clients: its host name, if the compute node has a volume domain. */
export async function printedUrl(target: Target, volume: string): Promise<string> {
  const domain = target.domain ?? (await hostReport(target))?.domain ?? null;
  return urlInDomain(domain, volume) ?? targetUrl(withVolume(target, volume));
}

/** Returns null if the request fails. The command's own request then reports the reason. */
async function hostReport(target: Target): Promise<HostReport | null> {
  const response = await new AdminClient(target).answers('/version').catch(() => null);
  if (response === null || !response.ok) return null;
  const { [DOMAIN_HEADER]: domain, [HOST_VOLUME_HEADER]: hostVolume } = response.headers;
  return {
    domain: typeof domain === 'string' ? parseVolumeDomain(domain) : null,
    hostVolume: typeof hostVolume === 'string' ? hostVolume : null,
  };
}
