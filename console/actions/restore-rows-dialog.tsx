/** Restores the deleted rows that the user has ticked, of all tables in one commit. */
import { useState } from 'preact/hooks';
import { admin, type RestoreJson } from '../api/admin.ts';
import { ApiError } from '../api/request.ts';
import { quoted } from '../design/command.tsx';
import { Check } from '../design/controls.tsx';
import { ActionDialog } from '../design/dialog.tsx';
import type { Action } from '../state/actions.ts';
import { rowsText } from '../transfer/copy.ts';
import { notifyCommit } from './committed.ts';
import { Declarations, useDeclarations } from './fields.tsx';
import { keyText, newIdsText } from './row-keys.ts';

const MAX_NAMED = 10;

export function RestoreRowsDialog({
  from,
  select,
  count,
  volumeId,
}: Extract<Action, { readonly kind: 'restore-rows' }>) {
  const [overwrite, setOverwrite] = useState(false);
  /** Null until a refusal has shown that new ids would help. */
  const [newIds, setNewIds] = useState<boolean | null>(null);
  const [asIs, setAsIs] = useState(false);
  const declared = useDeclarations();
  return (
    <ActionDialog
      title={`Restore ${rowsText(count)}`}
      verb="Restore"
      command={`tidemark restore-rows ${from} ${quoted(select)}${overwrite ? ' --overwrite' : ''}${newIds ? ' --new-ids' : ''}${asIs ? ' --as-is' : ''}${declared.flags}`}
      act={async () => {
        const outcome = await admin.restoreRows({
          from,
          select,
          overwrite,
          newIds: newIds === true,
          asIs,
          expect: { volume: volumeId },
          ...declared.body,
        });
        const tables = outcome.tables ?? [outcome];
        if (!outcome.applied && outcome.takenIds > 0) setNewIds(newIds ?? false);
        if (!outcome.applied) throw refusalOf(outcome);
        const written = tables.filter((one) => one.inserted + one.overwritten > 0);
        const parts = written.map(({ table, inserted, overwritten, omittedColumns }) => {
          const without = omittedColumns.length === 0 ? '' : ` (without ${omittedColumns.join(', ')})`;
          return `${rowsText(inserted + overwritten)} in ${table}${without}`;
        });
        const text = parts.length === 0 ? 'These rows are already there' : `Restored ${parts.join(', ')}`;
        notifyCommit(
          { name: from.replace(/@.*/, ''), id: volumeId },
          text + newIdsText(outcome),
          outcome.lsn,
        );
      }}
    >
      <p class="soft">Inserts them again in one transaction. Triggers fire, and constraints apply.</p>
      <Check
        label="Overwrite rows that now have the same keys"
        value={overwrite}
        onChange={(isChecked) => {
          setOverwrite(isChecked);
          if (newIds) setNewIds(false);
        }}
      />
      {newIds !== null && (
        <Check
          label="Keep those rows, and restore mine under new ids"
          value={newIds}
          onChange={(isChecked) => {
            setNewIds(isChecked);
            setOverwrite(false);
          }}
        />
      )}
      <details class="options">
        <summary>Options</summary>
        <Check
          label="The rows need no conversion, although a migration has not seen them (--as-is)"
          value={asIs}
          onChange={setAsIs}
        />
        <Declarations of={declared} />
      </details>
    </ActionDialog>
  );
}

function refusalOf(outcome: RestoreJson): ApiError {
  const named = (outcome.tables ?? [outcome])
    .flatMap(({ table, keyColumns, differentKeys }) =>
      differentKeys.map((key) => `${table} ${keyText(keyColumns, key)}`),
    )
    .slice(0, MAX_NAMED);
  const more = outcome.different > named.length ? `; and ${outcome.different - named.length} more` : '';
  return new ApiError(0, {
    code: 'MERGE_CONFLICT',
    message: `nothing was restored, because other rows now have these keys: ${named.join('; ')}${more}`,
    nextStep: `${outcome.takenIds > 0 ? 'restore yours under new ids, ' : ''}cancel and untick them, or overwrite those rows`,
  });
}
