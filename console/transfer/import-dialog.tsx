/** Imports a CSV or JSON file into a table, or a SQLite file as a new volume. */
import { useState } from 'preact/hooks';
import type { ImportOptions } from '../../cli/features/import/text/options.ts';
import { ImportQuestion } from '../../cli/features/import/text/question.ts';
import { isSameName } from '../../compute-node/engine/sql/names.ts';
import { notifyCommit } from '../actions/committed.ts';
import { identify } from '../actions/offers.ts';
import type { ApiError } from '../api/request.ts';
import { Button, Check } from '../design/controls.tsx';
import { Dialog } from '../design/dialog.tsx';
import { ErrorNotice } from '../design/error-notice.tsx';
import { Icon } from '../design/icon.tsx';
import { Prose } from '../design/prose.tsx';
import { closeAction } from '../state/actions.ts';
import { readOnlyReasonOf, refreshVolumes } from '../state/cluster.ts';
import { notify, notifyEnd } from '../state/notices.ts';
import { go } from '../state/place.ts';
import { useRights } from '../state/rights.ts';
import { useSchema } from '../state/schema.ts';
import { useVolumes } from '../state/volume-search.ts';
import { useWork } from '../state/work.ts';
import { rowsText } from './copy.ts';
import { DatabaseFields, OptionFields, withFieldNames } from './import-fields.tsx';
import { type DatabaseOptions, type FileKind, importDatabase, kindOfFile } from './import-database.ts';
import { DETECTED, importRows, type Progress } from './import-rows.ts';
import './import.css';

const VOLUME_NAME = /^[a-z0-9][a-z0-9-]{0,62}$/;

function volumeNameOf(stem: string): string {
  const words = stem
    .normalize('NFKD')
    .replace(/\p{M}/gu, '')
    .toLowerCase()
    .match(/[a-z0-9]+/g);
  return words?.join('-').slice(0, 63) ?? 'imported';
}

export function ImportDialog({ volume }: { readonly volume: string }) {
  const rights = useRights();
  const tables = (useSchema(volume)?.tables ?? []).filter(({ kind }) => kind !== 'view');
  const [chosen, setChosen] = useState<{ readonly file: File; readonly kind: FileKind } | null>(null);
  const [typedName, setName] = useState('');
  const [options, setOptions] = useState(DETECTED);
  const [databaseOptions, setDatabaseOptions] = useState<DatabaseOptions>({});
  const { running, error, clearError, start: startWork } = useWork(`import ${volume}`);
  /** The notes of a finished import. */
  const [notes, setNotes] = useState<readonly string[] | null>(null);

  const name = typedName.trim();
  const isDatabase = chosen !== null && chosen.kind !== 'text';
  const existing = tables.find((table) => isSameName(table.name, name));
  const listed = useVolumes([name]);
  const obstacle = ((): string | null => {
    if (chosen?.file.size === 0) return `${chosen.file.name} is empty, so there is nothing to import.`;
    if (!isDatabase) {
      const reason = readOnlyReasonOf(volume);
      if (reason !== null) return `${volume} is read-only, because it ${reason}.`;
      if (!rights.can('write', volume)) return `Importing rows needs the write role on ${volume}.`;
      return existing !== undefined || rights.can('schema', volume)
        ? null
        : 'Creating a table needs the schema role. Choose an existing table.';
    }
    if (!VOLUME_NAME.test(name))
      return 'Use 1 to 63 characters from a–z, 0–9 and "-", starting with a letter or digit.';
    if (!rights.can('admin', name)) return `Creating the volume ${name} needs the admin role on it.`;
    return listed.all.some((known) => known.name === name)
      ? `The volume ${name} already exists. Choose another name.`
      : null;
  })();
  // After an unknown outcome, a second click could import every row twice. Another file or name allows it.
  const isInDoubt = (error as ApiError | null)?.code === 'OUTCOME_UNKNOWN';
  const mayLackCommits = chosen?.kind === 'sqlite-wal' && databaseOptions.checkpointed !== 'true';
  const isReady =
    !isInDoubt && !mayLackCommits && chosen !== null && name !== '' && obstacle === null && running === null;

  const choose = async (file: File | undefined): Promise<void> => {
    clearError();
    setOptions(DETECTED);
    setDatabaseOptions({});
    if (file === undefined) return setChosen(null);
    // The import reports a file that cannot be read.
    const kind = await kindOfFile(file).catch(() => 'text' as const);
    const stem = file.name.replace(/\.[^.]*$/, '');
    setChosen({ file, kind });
    setName(kind === 'text' ? stem.replace(/[^\p{L}\p{M}\p{N}]+/gu, '_') : volumeNameOf(stem));
  };
  const start = (given: ImportOptions): void => {
    if (!isReady) return;
    const { file } = chosen;
    setOptions(given);
    void startWork({ title: `Importing ${file.name}`, canStop: true, knowsOutcome: true }, async (job) => {
      const { signal } = job;
      const onProgress = ({ phase, share }: Progress): void =>
        job.report(share === null ? phase : `${phase}, ${Math.floor(share * 100)} %`);
      let found: readonly string[];
      if (isDatabase) {
        found = await importDatabase(file, name, databaseOptions, signal, onProgress).finally(refreshVolumes);
        notify(`Imported ${file.name} as the volume ${name}`);
        if (job.isWatched()) go({ volume: name, pointInTime: null, screen: 'data' });
      } else {
        const table = existing?.name ?? name;
        const known = await identify(volume);
        const done = await importRows({ file, volume, table, options: given, signal, onProgress });
        found = done.notes;
        notifyCommit(known, `Imported ${rowsText(done.rowCount)} into ${table}`, done.commitLsn);
        if (job.isWatched()) go({ volume, pointInTime: null, screen: 'data', subject: table });
      }
      if (!job.isWatched()) for (const note of found) notifyEnd(`${file.name}: ${note}`);
      else if (found.length > 0) setNotes(found);
      else closeAction();
    });
  };

  if (notes !== null) {
    return (
      <Dialog
        title="Import a file"
        onClose={closeAction}
        footer={
          <Button look="main" onClick={closeAction}>
            Done
          </Button>
        }
      >
        <p>
          <b>The file was imported.</b>
        </p>
        {notes.map((note) => (
          <p key={note}>
            <Prose text={note} />
          </p>
        ))}
      </Dialog>
    );
  }
  const choices = error instanceof ImportQuestion ? error.choices : [];
  const failure = error as ApiError | null;
  const nextStep = failure?.nextStep && withFieldNames(failure.nextStep);
  const advisesOption = choices.length === 0 && nextStep !== failure?.nextStep;
  const hint = isDatabase
    ? 'The file becomes a new volume.'
    : existing === undefined
      ? 'This table will be created.'
      : 'The rows will be added to this table.';
  return (
    <Dialog
      title="Import a file"
      running={running}
      onClose={closeAction}
      footer={
        <>
          <Button look="plain" onClick={closeAction}>
            {running === null ? 'Cancel' : 'Hide'}
          </Button>
          <Button look="main" disabled={!isReady} onClick={() => start(options)}>
            Import
          </Button>
        </>
      }
    >
      <fieldset class="import" disabled={running !== null}>
        <label class="labelled">
          File
          <input type="file" onChange={(event) => choose(event.currentTarget.files?.[0])} />
          <span class="hint">CSV or JSON for a table in {volume}, or a SQLite file for a new volume.</span>
        </label>
        {chosen !== null && (
          <label class="labelled">
            {isDatabase ? 'New volume' : 'Table'}
            <input
              class="field"
              list={isDatabase ? undefined : 'import-tables'}
              autocomplete="off"
              spellcheck={false}
              value={typedName}
              onInput={(event) => {
                setName(event.currentTarget.value);
                clearError();
              }}
              onKeyDown={(event) => event.key === 'Enter' && start(options)}
            />
            <span class="hint">{obstacle ?? hint}</span>
          </label>
        )}
        <datalist id="import-tables">
          {tables.map((table) => (
            <option key={table.name} value={table.name} />
          ))}
        </datalist>
        {chosen?.kind === 'text' && (
          <OptionFields isOpen={advisesOption} options={options} onChange={setOptions} />
        )}
        {isDatabase && (
          <DatabaseFields isOpen={advisesOption} options={databaseOptions} onChange={setDatabaseOptions} />
        )}
        {chosen?.kind === 'sqlite-wal' && (
          <>
            <p>
              <b>The newest commits of this database may be in {chosen.file.name}-wal</b>, which the browser
              does not upload. Close the programs that use it and choose the file again, or run{' '}
              <code>tidemark import</code>, which reads both files.
            </p>
            <Check
              label={`No program has the database open, and there is no ${chosen.file.name}-wal beside it`}
              value={!mayLackCommits}
              onChange={(isChecked) =>
                setDatabaseOptions({ ...databaseOptions, checkpointed: isChecked ? 'true' : '' })
              }
            />
          </>
        )}
      </fieldset>
      {choices.length > 0 ? (
        <div class="import" role="alert">
          <p>
            <b>{(error as Error).message}.</b> Choose how to read the file:
          </p>
          {choices.map(({ label, options: response }) => (
            <Button key={label} look="answer" onClick={() => start({ ...options, ...response })}>
              <Icon name="right" />
              {label}
            </Button>
          ))}
        </div>
      ) : (
        failure !== null && (
          <ErrorNotice
            error={{ message: failure.message, code: failure.code, nextStep }}
            about={chosen?.file.name}
          />
        )
      )}
    </Dialog>
  );
}
