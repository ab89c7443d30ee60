/**
 * The statements about volumes and their timelines, as they are understood once parsed. SQLite knows none of
 * them: each begins with two words that no SQL of its own begins with, so that nothing it understands is ever
 * taken from it.
 *
 * Where no volume is named, it is the one of the connection. `isConditional` stands for IF EXISTS or IF NOT EXISTS.
 */
import type { SettingsChange } from '../../../src/register/settings.ts';

export type TimelineStatement =
  | { readonly kind: 'create-volume'; readonly isConditional: boolean; readonly name: string }
  | {
      readonly kind: 'create-clone';
      readonly isConditional: boolean;
      readonly name: string;
      readonly from: string | null;
      readonly at: string | null;
      readonly expiresIn: string | null;
      readonly backup: boolean;
    }
  | {
      readonly kind: 'create-snapshot';
      readonly isConditional: boolean;
      readonly name: string;
      readonly of: string | null;
      readonly at: string | null;
    }
  | ({ readonly kind: 'alter-volume'; readonly volume: string | null } & SettingsChange)
  | { readonly kind: 'alter-clone'; readonly volume: string | null; readonly expiresIn: string | null }
  | {
      readonly kind: 'drop-volume';
      readonly isConditional: boolean;
      readonly name: string;
      readonly force: boolean;
    }
  | {
      readonly kind: 'drop-snapshot';
      readonly isConditional: boolean;
      readonly name: string;
      readonly of: string | null;
    }
  | { readonly kind: 'backtrack'; readonly volume: string | null; readonly to: string }
  | { readonly kind: 'show-volumes' }
  | { readonly kind: 'show-snapshots'; readonly of: string | null };

export const STATEMENT_FORMS: Readonly<Record<TimelineStatement['kind'], string>> = {
  'create-volume': 'CREATE VOLUME [IF NOT EXISTS] name',
  'create-clone':
    "CREATE CLONE [IF NOT EXISTS] name [FROM volume] [AT 'when'] [EXPIRES IN '2h' [WITH BACKUP]]",
  'create-snapshot': "CREATE SNAPSHOT [IF NOT EXISTS] name [OF volume] [AT 'when']",
  'alter-volume': 'ALTER VOLUME [name] SET foreign_keys = ON',
  'alter-clone': "ALTER CLONE [name] EXPIRES {IN '2h' | NEVER}",
  'drop-volume': 'DROP VOLUME [IF EXISTS] name [FORCE]',
  'drop-snapshot': 'DROP SNAPSHOT [IF EXISTS] name [OF volume]',
  backtrack: "BACKTRACK [volume] TO 'when'",
  'show-volumes': 'SHOW VOLUMES',
  'show-snapshots': 'SHOW SNAPSHOTS [OF volume]',
};
