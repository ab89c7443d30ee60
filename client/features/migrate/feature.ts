/** `migrate()`, which applies a folder of migrations. It adds nothing to `open()`. */
import type { ClientFeature } from '../../feature.ts';

export const migrateFeature: ClientFeature = {
  name: 'migrate',
  needs: ['deploy'],
};
