/** Lists the features that the scenarios are run through. */
import { deployDriver } from './deploy-driver.ts';
import { mergeDriver } from './merge-driver.ts';
import { migrateDriver } from './migrate-driver.ts';
import { onlineDriver } from './online-driver.ts';
import type { Driver } from './verdict.ts';

export const DRIVERS: Readonly<Record<string, Driver>> = {
  merge: mergeDriver,
  deploy: deployDriver,
  migrate: migrateDriver,
  online: onlineDriver,
};
