/** Holds an application to its cluster's protections. */
import { TidemarkError } from '../../../src/base/errors.ts';
import type { ClientFeature } from '../../feature.ts';

export const protectionsFeature: ClientFeature = {
  name: 'protections',
  needs: [],
  // Only the first start of a client overrides protections, and `reconnect()` does not do so again.
  nodeOptions: ({ overridden, isFirst, isRestart }) => ({
    protections: { overridden: isFirst ? overridden : [], isRestart },
  }),
  checkNode: async (node, { directory, keySource, overridden }) => {
    // Another process may have started the directory's storage nodes without the key.
    const needsEncryption = directory !== null && keySource !== null && !overridden.includes('encryption');
    if (needsEncryption && (await node.features.protections.isStoragePlain())) throw notEncrypted(directory);
  },
};

function notEncrypted(directory: string): TidemarkError {
  return new TidemarkError(
    'WRONG_KEY',
    `a master key is set, but ${directory} was created without encryption`,
    {
      nextStep:
        'Stop the processes that use it, and run `tidemark up` there with the key, which says how to convert it.',
    },
  );
}
