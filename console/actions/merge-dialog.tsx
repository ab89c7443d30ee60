/** Merges one volume's changes into another, after a dry run. */
import { useState } from 'preact/hooks';
import { admin, type MergeJson } from '../api/admin.ts';
import { Command, quoted } from '../design/command.tsx';
import { Dialog } from '../design/dialog.tsx';
import { ErrorNotice } from '../design/error-notice.tsx';
import { useRights } from '../state/rights.ts';
import { useVolumesContaining } from '../state/volume-search.ts';
import { notifyCommit } from './committed.ts';
import { VolumeFilter } from './volume-filter.tsx';

const POLICIES = {
  abort: 'Abort and write nothing',
  ours: 'Keep the target’s rows',
  theirs: 'Take the source’s rows',
} as const;

interface MergeDialogProps {
  /** VOLUME or VOLUME@WHEN. */
  readonly from: string;
  readonly onClose: () => void;
}

export function MergeDialog({ from, onClose }: MergeDialogProps) {
  const own = from.replace(/@.*/, '');
  const [wanted, setWanted] = useState('');
  const known = useVolumesContaining(wanted).all;
  const parent = known.find(({ name }) => name === own)?.parent?.name;
  const rights = useRights();
  const others = known.map(({ name }) => name).filter((name) => name !== own && rights.has('branch', name));
  const [into, setInto] = useState(others.find((name) => name === parent) ?? others[0] ?? '');
  const [policy, setPolicy] = useState<keyof typeof POLICIES>('abort');
  const [renamed, setRenamed] = useState('');
  const [dropped, setDropped] = useState('');
  const [asIs, setAsIs] = useState(false);
  const [renames, drops] = [listOf(renamed), listOf(dropped)];
  const [tried, setTried] = useState<MergeJson | null>(null);
  const [error, setError] = useState<unknown>(null);
  const [isBusy, setBusy] = useState(false);
  const request = async (dryRun: boolean): Promise<void> => {
    setBusy(true);
    setError(null);
    try {
      const outcome = await admin.merge({ from, into, policy, dryRun, renames, drops, asIs });
      if (outcome.applied) {
        notifyCommit(into, `Merged ${from} into ${into}`, outcome.lsn);
        onClose();
      } else {
        setTried(outcome);
      }
    } catch (failure) {
      setError(failure);
    }
    setBusy(false);
  };
  const change = (how: () => void): void => {
    how();
    setTried(null);
  };
  const isEmpty = tried !== null && tried.tables.length === 0 && tried.schema.length === 0;
  return (
    <Dialog
      title={`Merge ${from}`}
      onClose={onClose}
      footer={
        <>
          <button type="button" class="button" disabled={isBusy || into === ''} onClick={() => request(true)}>
            Dry run
          </button>
          <button
            type="button"
            class="button main"
            disabled={isBusy || tried === null || isEmpty || tried.unsettled > 0}
            onClick={() => request(false)}
          >
            Merge
          </button>
        </>
      }
    >
      <p class="soft">
        Applies the changes made in {from} since the two volumes diverged or were last merged, in one
        transaction or not at all.
      </p>
      <VolumeFilter label="Find the target" value={wanted} onInput={setWanted} />
      <label class="labelled">
        Into
        <select
          class="field"
          value={into}
          onChange={(event) => change(() => setInto(event.currentTarget.value))}
        >
          {[...new Set([...others.filter((name) => name.includes(wanted)), into])].map((name) => (
            <option key={name}>{name}</option>
          ))}
        </select>
      </label>
      <label class="labelled">
        If both changed the same row
        <select
          class="field"
          value={policy}
          onChange={(event) => change(() => setPolicy(event.currentTarget.value as keyof typeof POLICIES))}
        >
          {Object.entries(POLICIES).map(([name, text]) => (
            <option key={name} value={name}>
              {text}
            </option>
          ))}
        </select>
      </label>
      <label class="labelled">
        Renamed columns (--rename), if the merge asks
        <input
          class="field"
          placeholder="users.mail=email, …"
          value={renamed}
          onInput={(event) => change(() => setRenamed(event.currentTarget.value))}
        />
      </label>
      <label class="labelled">
        Dropped columns (--drop), whose new values are discarded
        <input
          class="field"
          placeholder="users.newsletter, …"
          value={dropped}
          onInput={(event) => change(() => setDropped(event.currentTarget.value))}
        />
      </label>
      <label class="row">
        <input
          type="checkbox"
          checked={asIs}
          onChange={(event) => change(() => setAsIs(event.currentTarget.checked))}
        />
        The schema changes came without statements that convert, fill or delete rows (--as-is)
      </label>
      <Command
        text={[
          `tidemark merge ${quoted(from)} ${into || 'VOLUME'}`,
          ...(policy === 'abort' ? [] : [`--policy ${policy}`]),
          ...(asIs ? ['--as-is'] : []),
          ...renames.map((text) => `--rename ${quoted(text)}`),
          ...drops.map((text) => `--drop ${quoted(text)}`),
        ].join(' ')}
      />
      {tried !== null && <Tried outcome={tried} policy={policy} />}
      {error !== null && <ErrorNotice error={error} />}
    </Dialog>
  );
}

function listOf(text: string): string[] {
  return text.split(',').flatMap((item) => item.trim() || []);
}

const UNSETTLED = 'Some conflicts remain whichever side wins: change those rows in one volume first.';

function migrationProblem({ table, reason, droppedColumn }: MergeJson['conflicts'][number]): string[] {
  if (reason !== undefined) return [`Rows of ${table} violate its new definition: ${reason}`];
  return droppedColumn === undefined
    ? []
    : [`One volume dropped ${table}.${droppedColumn}, and the other wrote to it.`];
}

function Tried({
  outcome: { tables, schema, conflictCount, unsettled, conflicts, warnings = [], migrations = [], nextStep },
  policy,
}: {
  readonly outcome: MergeJson;
  readonly policy: keyof typeof POLICIES;
}) {
  if (tables.length === 0 && schema.length === 0)
    return <p>The source has not changed since the volumes diverged or were last merged.</p>;
  return (
    <div role="status">
      <h3>The merge would make these changes</h3>
      <ul>
        {schema.map(({ kind, type, name }) => (
          <li key={`${type} ${name}`}>
            {type} {name}: {kind}
          </li>
        ))}
        {tables.map(({ table, inserts, updates, deletes }) => (
          <li key={table} class="number">
            <b>{table}</b>: {inserts} inserted, {updates} changed, {deletes} deleted
          </li>
        ))}
      </ul>
      {migrations.map((line) => (
        <p key={line}>Recognized: {line}</p>
      ))}
      {warnings.map((warning) => (
        <p key={warning}>{warning}</p>
      ))}
      {[...new Set(conflicts.flatMap(migrationProblem))].map((problem) => (
        <p key={problem}>{problem}</p>
      ))}
      {conflictCount > 0 && (
        <p>
          Both volumes changed {conflictCount === 1 ? 'one row' : `${conflictCount} rows`} (
          {[...new Set(conflicts.map(({ table }) => table))].join(', ')})
          {unsettled === 0 ? '.' : policy === 'abort' ? ': choose which side wins.' : `. ${UNSETTLED}`}
        </p>
      )}
      {nextStep !== undefined && <p>{nextStep}</p>}
    </div>
  );
}
