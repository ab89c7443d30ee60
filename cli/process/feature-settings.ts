/** The settings that a feature adds to a compute node. Each value becomes the node's option of the same name. */
import type { ComputeNodeConfig } from '../../compute-node/server/config.ts';
import type { EncryptionSettings } from '../../src/adapters/encryption/key-source.ts';
import { type Placed, placed } from '../../src/base/placed.ts';
import type { Definitions, Settings } from './settings.ts';

export interface FeatureSettings<D extends Definitions = Definitions> extends Placed {
  readonly definitions: D;
  /** Returns the options that are not just the value of a setting. Throws BAD_REQUEST. */
  configOf?(settings: Settings<D> & EncryptionSettings): Partial<ComputeNodeConfig>;
}

export interface NodeSettingsFeature {
  readonly nodeSettings?: () => Promise<FeatureSettings>;
}

export function loadNodeSettings(
  features: readonly NodeSettingsFeature[],
): Promise<readonly FeatureSettings[]> {
  return Promise.all(features.flatMap(({ nodeSettings }) => nodeSettings?.() ?? []));
}

/** Returns the definitions in the order of the help. The type has only the core's, since the core reads no other. */
export function withFeatureSettings<D extends Definitions>(
  own: D,
  added: readonly (Placed & { readonly definitions?: Definitions })[],
): D {
  const entries = added.flatMap(({ definitions = {}, before }) =>
    Object.entries(definitions).map(([name, definition]) => ({ name, definition, before })),
  );
  const ownEntries = Object.entries(own).map(([name, definition]) => ({ name, definition }));
  const all = placed(ownEntries, entries, ({ name }) => [name]);
  return Object.fromEntries(all.map(({ name, definition }) => [name, definition])) as D;
}
