/** The options of `tidemark clone` that reset a clone and mask its data. */
import type { CommandFeature } from '../../commands/feature.ts';

export const previewsFeature: CommandFeature = {
  name: 'previews',
  needs: [],
  extensions: [{ names: ['clone'], load: async () => (await import('./clone.ts')).extendClone }],
};
