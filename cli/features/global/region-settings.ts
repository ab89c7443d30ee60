/** The settings of global databases. `tidemark up` passes them to its compute nodes. */
import {
  checkRegions,
  parsePeerRegions,
  parseRegionName,
} from '../../../compute-node/features/global/server/config.ts';
import { type Settings, text, variableOf } from '../../process/settings.ts';
import type { FeatureSettings } from '../../process/feature-settings.ts';
import type { UpPart } from '../../commands/up-part.ts';

const REGION_SETTINGS = {
  region: {
    key: 'region',
    placeholder: 'NAME',
    help: 'name of the region of this cluster, for global databases',
    parse: parseRegionName,
  },
  peerRegion: {
    key: 'peerRegion',
    placeholder: 'NAME=URL',
    help: 'another region and its address; for several regions or addresses, repeat the flag or separate them with commas',
    isRepeatable: true,
    parse: parsePeerRegions,
  },
  peerRegionTokenFile: {
    key: 'peerRegionTokenFile',
    placeholder: 'FILE',
    help: 'file with the token that the other regions accept, or a line "REGION TOKEN" for each; reloaded when it changes',
    parse: text(),
  },
  peerRegionCa: {
    key: 'peerRegionCa',
    placeholder: 'FILE',
    help: "CA of the other regions' certificates, if neither Node.js nor --cluster-ca trusts them",
    parse: text(),
  },
} as const;

export const NODE_SETTINGS: FeatureSettings = { before: 'encryptionKeyFile', definitions: REGION_SETTINGS };

export const UP_PART: UpPart<typeof REGION_SETTINGS> = {
  definitions: REGION_SETTINGS,
  variables: (settings, warn) => {
    const warning = checkRegions(settings);
    if (warning !== null) warn(warning);
    return regionVariables(settings);
  },
};

function regionVariables(settings: Settings<typeof REGION_SETTINGS>): Readonly<Record<string, string>> {
  const texts = {
    ...settings,
    peerRegion: settings.peerRegion?.map(({ name, url }) => `${name}=${url}`).join(),
  };
  return Object.fromEntries(
    Object.values(REGION_SETTINGS).map((each) => [variableOf(each), texts[each.key] ?? '']),
  );
}
