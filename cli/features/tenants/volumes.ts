/** Adds the usage to the paged list of `tidemark volumes`, and `--group` to `volumes set`. */
import type { Command } from 'commander';
import { AdminClient } from '../../../client/remote/admin.ts';
import type { Target } from '../../../client/remote/target.ts';
import { formatBytes } from '../../../src/base/format-bytes.ts';
import { type Placed, placed } from '../../../src/base/placed.ts';
import { formatTime } from '../../../src/timeline/point-in-time.ts';
import { addOptionsBefore, commandAt } from '../../commands/extend.ts';
import {
  hasChange,
  type ListFlags,
  listText,
  type SettingsFlags,
  setVolumes,
} from '../../commands/volumes.ts';
import { VOLUME_COLUMNS, type VolumeColumn } from '../../reports/volumes-report.ts';
import { type CliContext, paced } from '../../terminal/context.ts';

const USAGE_COLUMNS: readonly (VolumeColumn & Placed)[] = [
  {
    head: 'size',
    before: 'maximum',
    isFigure: true,
    cell: ({ storageBytes }) => (storageBytes === null ? '?' : formatBytes(storageBytes)),
  },
  {
    head: 'last use',
    before: 'purpose',
    cell: ({ lastUsedAtMs }) =>
      lastUsedAtMs === null ? '' : formatTime(Math.floor(lastUsedAtMs / 1_000) * 1_000_000),
  },
  { head: 'rows read', before: 'purpose', isFigure: true, cell: ({ rowsRead }) => String(rowsRead) },
  { head: 'rows written', before: 'purpose', isFigure: true, cell: ({ rowsWritten }) => String(rowsWritten) },
];

export function extendVolumes(program: Command, context: CliContext): void {
  const columns = placed(VOLUME_COLUMNS, USAGE_COLUMNS, ({ head }) => [head]);
  commandAt(program, 'volumes list').action(async (pattern: string | undefined, flags: ListFlags) => {
    await paced(context.stdout)(await listText(pattern, flags, context, columns));
  });
  const set = commandAt(program, 'volumes set');
  addOptionsBefore(set, '--json', () =>
    set.option(
      '--group <ORG/GROUP|none>',
      "put it into a group of Turso's platform API; leaving a group revokes its bound tokens",
    ),
  );
  set.action((wanted: string, flags: SettingsFlags & { readonly group?: string }) => {
    const { group } = flags;
    if (group !== undefined)
      return setVolumes(wanted, flags, context, (target, name) => assign(target, name, group));
    if (!hasChange(flags))
      set.error(
        'error: specify --foreign-keys, --concurrent-transactions, --max-size, --group or --expires-in',
      );
    return setVolumes(wanted, flags, context);
  });
}

async function assign(target: Target, name: string, group: string) {
  const [, organization, groupName] = /^(?:(.*)\/)?(.*)$/s.exec(group) ?? [];
  const body = { organization, group: groupName === 'none' ? null : (groupName ?? null) };
  const result = await new AdminClient(target).call('PUT /-/volumes/NAME/group', { names: [name], body });
  const texts = [body.group === null ? 'is in no group' : `is in the group ${group}`];
  if (result.areTokensRevoked) texts.push('needs new bound tokens');
  return { result, texts };
}
