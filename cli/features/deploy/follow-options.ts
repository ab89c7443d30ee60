/** The options that say how green follows blue, for `deploy follow` and `migrate --online`. */
import type { Command } from 'commander';
import { badRequest } from '../../../src/base/errors.ts';
import { addDeclarationOptions, type DeclarationFlags } from '../diff/declaration-options.ts';
import { collect } from '../../commands/repeated-option.ts';

export interface FollowFlags extends DeclarationFlags {
  readonly map?: readonly string[];
  readonly mapBack?: readonly string[];
  readonly own?: readonly string[];
}

export function addFollowOptions(command: Command): Command {
  return addDeclarationOptions(
    command
      .option('--map <TABLE=SELECT>', 'compute a table of green from one table of blue; repeatable', collect)
      .option(
        '--map-back <TABLE=SELECT>',
        'compute a table of blue from one of green, after the switch; repeatable',
        collect,
      )
      .option(
        '--own <TABLE>',
        "table of green that does not follow, because it does not depend on blue's rows; repeatable",
        collect,
      ),
  );
}

export function followRequestOf(
  flags: FollowFlags,
): Record<'maps' | 'mapsBack', Record<string, string>> & Record<'own' | 'renames' | 'drops', string[]> {
  return {
    maps: mapsOf('--map', flags.map),
    mapsBack: mapsOf('--map-back', flags.mapBack),
    own: [...(flags.own ?? [])],
    renames: [...(flags.rename ?? [])],
    drops: [...(flags.drop ?? [])],
  };
}

function mapsOf(flag: string, given: readonly string[] = []): Record<string, string> {
  const maps = new Map<string, string>();
  for (const text of given) {
    const [, table, select] = /^\s*([^=]*?)\s*=\s*(SELECT\b.*|WITH\b.*)$/is.exec(text) ?? [];
    if (!table || select === undefined || maps.has(table)) {
      const problem =
        table && select
          ? `is given twice for table '${table}'`
          : `'${text.slice(0, 80)}' is not TABLE=SELECT …`;
      throw badRequest(`${flag} ${problem}`, {
        nextStep: `Give one for each table, as in ${flag} 'users=SELECT *, lower(email) AS login FROM users'.`,
      });
    }
    maps.set(table, select);
  }
  return Object.fromEntries(maps);
}
